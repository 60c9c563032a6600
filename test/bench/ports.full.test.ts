/** The ports that benchmarks and tests give their clusters. */

import { expect, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../bench/support/ports.js';

const FIRST_PORT = 30_000;
const BLOCK_PORTS = 64;
const findBlock = (port: number): number => Math.floor((port - FIRST_PORT) / BLOCK_PORTS);

test.each([1, 3, 12])(
  'a cluster of %i nodes can grow by six without the ports of another process',
  async (nodes) => {
    for (let cluster = 0; cluster < BLOCK_PORTS; cluster++) {
      const base = await freeBasePort(quoinPortOffsets(nodes));
      expect(findBlock(base + nodes + 6 - 1)).toBe(findBlock(base));
    }
  },
);
