/**
 * Free ports on loopback for the clusters that benchmarks and tests start.
 *
 * Each process reserves a block of base ports for its lifetime by listening on the first port of the block. So processes that run
 * at the same time never use the same ports, not even those of a node that is temporarily down.
 */
import { createServer } from 'node:net';
import { isFree } from '../../src/embed/ports.js';

/** Above the ports that embedded nodes use, and below those that the system picks for outgoing connections. */
const FIRST_PORT = 30_000;
const BLOCK_PORTS = 64;
const BLOCKS = 12;
/** A node that is added takes the next ports, so a cluster at the end of a block would grow into that of another process. */
const ADDED_NODES = 6;

/** First port of this process's block, and the position of the next cluster in it. */
let ownBlock: Promise<number> | undefined;
let nextPort = 1;

/** Listens on a port until this process ends. Returns false when another process does. */
function claim(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().unref();
    server.once('error', () => resolve(false));
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => resolve(true));
  });
}

async function takeBlock(): Promise<number> {
  for (let block = 0; block < BLOCKS; block++) {
    const first = FIRST_PORT + block * BLOCK_PORTS;
    if (await claim(first)) return first;
  }
  throw new Error(`${BLOCKS} processes hold the ports from ${FIRST_PORT} on; end one of them`);
}

/**
 * Returns a base port in the block of this process such that base + each offset is free. Offsets must be slightly above 0, 1000
 * and 2000, or one below these.
 */
export async function freeBasePort(offsets: readonly number[]): Promise<number> {
  const width = Math.max(...offsets.map((offset) => (offset + 1) % 1000));
  if (Math.max(...offsets) >= 2000 + BLOCK_PORTS || width >= BLOCK_PORTS)
    throw new Error(`no block of ports can hold the offsets ${offsets.join(', ')}`);
  ownBlock ??= takeBlock();
  const first = await ownBlock;
  for (let attempt = 0; attempt < BLOCK_PORTS; attempt++) {
    if (nextPort + width + ADDED_NODES > BLOCK_PORTS) nextPort = 1;
    const base = first + nextPort;
    nextPort += width;
    let free = true;
    for (const offset of offsets) free = free && (await isFree(base + offset));
    if (free) return base;
  }
  throw new Error(`none of the ports from ${first} on is free`);
}

/** Offsets of the ports of a local Quoin cluster from its base port: RESP, HTTP and gRPC of each node. */
export function quoinPortOffsets(nodes: number): number[] {
  const offsets: number[] = [];
  for (let node = 0; node < nodes; node++) offsets.push(node, 1000 + node, 2000 + node);
  return offsets;
}
