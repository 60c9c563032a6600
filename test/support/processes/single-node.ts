/** A real cluster of one node in the test's own process, for tests that need what `FakeNode` lacks, such as collections. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { type ServedNode, serveNode } from '../../../src/api/serve.js';
import { parseConfiguration } from '../../../src/config/index.js';

const READY_MS = 120_000;

export interface SingleNode extends ServedNode {
  /** Starts the node again, with its data and at its addresses. */
  restart(whileStopped?: (directory: string) => Promise<void>): Promise<SingleNode>;
}

/** `sections` are further sections of the configuration. */
export async function startSingleNode(sections: object = {}): Promise<SingleNode> {
  const directory = await mkdtemp(join(tmpdir(), 'quoin-single-'));
  const port = await freeBasePort(quoinPortOffsets(1));
  const configuration = {
    ...sections,
    node: { id: 'n1', dataDir: directory },
    listen: { resp: `127.0.0.1:${port}`, http: `127.0.0.1:${port + 1000}`, grpc: `127.0.0.1:${port + 2000}` },
  };
  return await serve(configuration, directory);
}

async function serve(configuration: object, directory: string): Promise<SingleNode> {
  const served = await serveNode(parseConfiguration(JSON.stringify(configuration), 'test'));
  await waitFor('the node to be ready', READY_MS, () => served.node.status.ready() || undefined);
  return {
    ...served,
    async restart(whileStopped) {
      await served.stop();
      await whileStopped?.(directory);
      return await serve(configuration, directory);
    },
    async stop() {
      await served.stop();
      await rm(directory, { recursive: true, force: true });
    },
  };
}
