/**
 * Guarantees on a bad network: all traffic between nodes and from clients goes through proxies whose faults change under load.
 * The clients' history is checked for linearizability.
 */
import { onTestFinished, test } from 'vitest';
import { splitAddress } from '../../../src/base/network/address.js';
import { FaultProxy } from '../../../src/cli/faults/fault-proxy.js';
import type { Faults } from '../../../src/cli/faults/faults.js';
import { Fleet } from '../../support/processes/fleet.js';
import { RecordedLoad } from '../../support/recorded-load.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

const HOST_OF_NODES = '127.0.0.2';

interface Phase {
  readonly name: string;
  readonly faults: Faults;
  /** The nodes that are behind this network; the others have a good one. */
  readonly nodes: readonly string[];
}

const ALL = ['n1', 'n2', 'n3'];

const PHASES: readonly Phase[] = [
  { name: 'late and in pieces', faults: { latencyMs: 10, jitterMs: 10, sliceBytes: 100 }, nodes: ALL },
  { name: 'a black hole around n1', faults: { timeoutMs: 0 }, nodes: ['n1'] },
  { name: 'little bandwidth', faults: { bytesPerSecond: 200_000 }, nodes: ALL },
  { name: 'resets around n2', faults: { resetAfterMs: 50 }, nodes: ['n2'] },
];

test('a network that is late, slow, cut into pieces, reset or silent loses nothing', async () => {
  const fleet = await Fleet.prepare({ keys: 'spread', hasElections: true, hostBehindProxies: HOST_OF_NODES });
  onTestFinished(() => fleet.stop());
  const proxies = new Map<string, readonly FaultProxy[]>();
  for (const { id, resp, grpc } of fleet.nodes) {
    const before = [resp, grpc].map((address) => {
      const listen = splitAddress(address);
      return FaultProxy.open({ listen, to: { ...listen, host: HOST_OF_NODES } });
    });
    proxies.set(id, await Promise.all(before));
  }
  onTestFinished(async () => {
    await Promise.all([...proxies.values()].flat().map((proxy) => proxy.close()));
  });
  for (const { id } of fleet.nodes) fleet.startNode(id);
  await fleet.untilReady();

  const load = await RecordedLoad.start(fleet, '1');
  let phase = 'no faults yet';
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail')
      process.stderr.write(`${phase}: ${load.summary()}\n${fleet.output()}\n`);
    await load.stop();
  });
  await load.untilWritesFlow();
  for (const { name, faults, nodes } of PHASES) {
    phase = name;
    for (const [id, before] of proxies)
      for (const proxy of before) proxy.faults = nodes.includes(id) ? faults : {};
    await load.untilWritesFlow();
    load.nextRound();
  }
  for (const proxy of [...proxies.values()].flat()) proxy.faults = {};
  await fleet.untilReady();
  await load.untilWritesFlow();
  await load.stop();
  await load.check();
});
