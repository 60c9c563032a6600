/**
 * A load generator that leaves the processors to the nodes: all requests are encoded once, and each connection sends a slice of them
 * whenever its previous slice has been answered. It counts replies and measures no latencies.
 */
import { computeSlot } from '../../src/base/slots.js';
import { waitFor } from '../support/wait.js';
import { encodeRequest, LoadConnection } from './connection.js';
import type { RoutedTarget } from './routes.js';

const CONNECTIONS_PER_NODE = 16;
const PIPELINE = 16;
export const IN_FLIGHT_PER_NODE = CONNECTIONS_PER_NODE * PIPELINE;
const VALUE_BYTES = 64;
const DRAIN_TIMEOUT_MS = 60_000;

export type Command = 'SET' | 'GET';

/** The pipelines that the clients of one node send, in a cycle. */
export interface NodeRequests {
  readonly target: RoutedTarget;
  readonly pipelines: readonly Buffer[];
}

/** Encodes each command for each key, and gives each node those for its slots, or all of them if it has no `slots`. */
export function encodePipelines(
  targets: readonly RoutedTarget[],
  commands: readonly Command[],
  keyCount: number,
): NodeRequests[] {
  const argumentsAfterKey = { SET: [Buffer.alloc(VALUE_BYTES, 'x')], GET: [] };
  const requests = Array.from({ length: keyCount }, (_, index) => {
    const key = Buffer.from(`key:${String(index).padStart(12, '0')}`);
    const encoded = commands.map((command) => encodeRequest([command, key, ...argumentsAfterKey[command]]));
    return { slot: computeSlot(key), encoded };
  });
  return targets.map((target, position) => {
    const own = requests.filter(({ slot }) => target.slots?.[slot] !== 0);
    // A pipeline has one kind of command, because a read waits for the writes before it on its connection.
    const pipelines = Array.from({ length: Math.floor(own.length / PIPELINE) }, (_, index) => {
      const keys = own.slice(index * PIPELINE, (index + 1) * PIPELINE);
      return commands.map((_command, kind) => Buffer.concat(keys.map(({ encoded }) => encoded[kind]!)));
    }).flat();
    // Nodes that share keys start at different ones.
    const first = Math.floor((pipelines.length * position) / targets.length);
    return { target, pipelines: [...pipelines.slice(first), ...pipelines.slice(0, first)] };
  });
}

interface Clients {
  readonly bucket: string;
  readonly readsFromReplicas?: boolean;
  /** Connections to each node. */
  readonly connections?: number;
  /** The number of requests in each of the pipelines, if `encodePipelines` has not made them. */
  readonly pipeline?: number;
}

/**
 * Keeps the load running for as long as `observe` takes, and then waits for the last replies. `countReplies` returns the number of
 * replies so far, and throws once a request has failed.
 */
export async function withPipelinedLoad<T>(
  nodes: readonly NodeRequests[],
  {
    bucket,
    readsFromReplicas = false,
    connections: connectionsPerNode = CONNECTIONS_PER_NODE,
    pipeline = PIPELINE,
  }: Clients,
  observe: (countReplies: () => number) => Promise<T>,
): Promise<T> {
  const tags = new Array<number>(pipeline).fill(0);
  const connections: LoadConnection[] = [];
  let replies = 0;
  let failure: Error | undefined;
  let isOver = false;
  try {
    for (const { target, pipelines } of nodes) {
      const { host, port } = target;
      let next = 0;
      for (let count = 0; count < connectionsPerNode; count++) {
        const connection: LoadConnection = await LoadConnection.open(host, port, {
          onReply: (_tag, isError) => {
            replies++;
            if (isError) failure ??= new Error(`${host}:${port} replied with an error`);
            if (connection.pendingCount === 0 && !isOver)
              connection.send(pipelines[next++ % pipelines.length]!, tags);
          },
          onClose: (_pending, reason) => {
            isOver = true;
            failure ??= new Error(`${host}:${port}: ${reason}`);
          },
        });
        connections.push(connection);
        connection.send(encodeRequest(['SELECT', bucket]), [0]);
        if (readsFromReplicas) connection.send(encodeRequest(['READONLY']), [0]);
      }
    }
    const result = await observe(() => {
      if (failure !== undefined) throw failure;
      return replies;
    });
    isOver = true;
    await waitFor('the last replies', DRAIN_TIMEOUT_MS, () =>
      connections.every(({ pendingCount }) => pendingCount === 0) ? true : undefined,
    );
    return result;
  } finally {
    for (const connection of connections) connection.close();
  }
}
