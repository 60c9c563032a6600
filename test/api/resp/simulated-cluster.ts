/** Real nodes under virtual time, each with a real Redis-protocol server. Time passes only while a test lets it. */
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises';
import { onTestFinished } from 'vitest';
import { type RespServerOptions, startRespServer } from '../../../src/api/resp/server.js';
import type { Node } from '../../../src/node/node.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';
import { type Decoded, RespSocket } from '../../support/resp-socket.js';

const STEP_MS = 5;
/** After these steps virtual time runs no faster than real time, so that a slow kernel does not let the node's timeouts pass. */
const FAST_STEPS = 20;

export async function openSimulatedCluster(
  options: StartOptions,
  count = 3,
  configure: (index: number) => Partial<RespServerOptions> = () => ({}),
) {
  const world = new NodeWorld('redis clients', count);
  const nodes = await world.startAll(options);
  const servers = await Promise.all(
    nodes.map((node, index) => startRespServer({ node, address: '127.0.0.1:0', ...configure(index) })),
  );
  const sockets: RespSocket[] = [];
  onTestFinished(async () => {
    for (const socket of sockets) socket.close();
    await Promise.all(servers.map((server) => server.close()));
  });

  /** Lets virtual time pass until something has happened on a socket. */
  const settle = async <T>(promise: Promise<T>): Promise<T> => {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => {
      isSettled = true;
    });
    for (let step = 0; !isSettled; step++) {
      await (step < FAST_STEPS ? nextIteration() : sleep(STEP_MS));
      await world.pass(STEP_MS);
    }
    return promise;
  };
  const run = (socket: RespSocket, command: string): Promise<Decoded> =>
    settle(socket.command(...command.split(' ')));
  const connectTo =
    (port: 'address' | 'sentinelAddress') =>
    async (node: Node, ...commands: readonly string[]): Promise<RespSocket> => {
      const socket = await RespSocket.connect(servers[nodes.indexOf(node)]![port]!);
      sockets.push(socket);
      for (const command of commands) await run(socket, command);
      return socket;
    };
  const cutOff = (...some: readonly Node[]): void => {
    const toNumber = (node: Node): number => nodes.indexOf(node);
    world.separate(some.map(toNumber), nodes.filter((node) => !some.includes(node)).map(toNumber));
  };
  const findLeader = ({ data }: Node = nodes[0]!): Node => {
    const bucket = data.bucketByName('default')!;
    return nodes.find(({ id }) => id === data.locate(bucket.slot ?? 0, bucket).leader)!;
  };
  return {
    world,
    nodes,
    servers,
    settle,
    run,
    connect: connectTo('address'),
    connectToSentinel: connectTo('sentinelAddress'),
    cutOff,
    findLeader,
  };
}
