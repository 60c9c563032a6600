/**
 * Compares Mencius with Paxos and Raft, in messages and virtual time, and writes `docs/internals/mencius.md` and its plots. The
 * same seeds give the same figures on every machine: `npm run docs:mencius`.
 */
import { writeFileSync } from 'node:fs';
import { type Line, plot } from '../../../bench/support/plot.js';
import { MenciusCore } from '../../../src/protocol/mencius/core.js';
import { RaftCore } from '../../../src/protocol/raft/core.js';
import { InstanceNetwork, type InstanceNetworkOptions } from './instance-network.js';
import { SITES, Sites } from './sites.js';

const MEMBERS = 3;
const COUNTS = [10, 20, 40, 60, 80, 100];
const RUNS = 30;
const WAN_MS = 60_000;

const ownerOf = (index: number): string => `n${((index - 1) % MEMBERS) + 1}`;

/** Messages until all members that are up know `count` instances, one after the other. */
function messagesFor(count: number, isPlainPaxos: boolean, hasFailed: boolean): number {
  const network = new InstanceNetwork({ members: MEMBERS, isPlainPaxos });
  if (hasFailed) {
    network.crash('n3');
    network.filter = (_from, to) => to !== 'n3';
  }
  for (let index = 1; index <= count; index++) {
    const owner = ownerOf(index);
    if (!hasFailed || owner !== 'n3') network.propose(owner, index, 'x');
    else if (isPlainPaxos) network.propose('n1', index, 'x');
    else network.revoke('n1', index);
    network.decide(index, hasFailed ? 2 : 3);
  }
  return network.messages;
}

interface Scenario {
  readonly name: string;
  readonly options: InstanceNetworkOptions;
  readonly run: (network: InstanceNetwork) => void;
}

const SCENARIOS: readonly Scenario[] = [
  {
    name: 'one instance',
    options: {},
    run: (network) => {
      network.propose('n1', 1, 'x');
      network.decide(1);
    },
  },
  {
    name: '30 instances, started at once by all members',
    options: {},
    run: (network) => {
      for (let index = 1; index <= 30; index++) network.propose(ownerOf(index), index, 'x');
      for (let index = 1; index <= 30; index++) network.decide(index);
    },
  },
  {
    name: '30 instances, one after the other',
    options: {},
    run: (network) => {
      for (let index = 1; index <= 30; index++) {
        network.propose(ownerOf(index), index, 'x');
        network.decide(index);
      }
    },
  },
  {
    name: '30 instances, one message in five lost',
    options: { lossRate: 0.2 },
    run: (network) => {
      for (let index = 1; index <= 30; index++) network.propose(ownerOf(index), index, 'x');
      for (let index = 1; index <= 30; index++) network.decide(index, 2);
    },
  },
];

/** Mean and half the width of its 95 % interval. */
function timeOf({ options, run }: Scenario, isPlainPaxos: boolean): string {
  const times = Array.from({ length: RUNS }, (_, seed) => {
    const network = new InstanceNetwork({ ...options, members: MEMBERS, isPlainPaxos, seed: seed + 1 });
    run(network);
    return network.nowMs;
  });
  const mean = times.reduce((sum, ms) => sum + ms, 0) / RUNS;
  const variance = times.reduce((sum, ms) => sum + (ms - mean) ** 2, 0) / (RUNS - 1);
  return `${mean.toFixed(1)} ± ${(1.96 * Math.sqrt(variance / RUNS)).toFixed(1)} ms`;
}

function row(cells: readonly (string | number)[]): string {
  return `| ${cells.join(' | ')} |`;
}

function tableOf(head: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  return [row(head), row(head.map(() => '---')), ...rows.map(row)].join('\n');
}

const MESSAGE_LINES: readonly (readonly [name: string, isPlainPaxos: boolean, hasFailed: boolean])[] = [
  ['Paxos', true, false],
  ['Mencius', false, false],
  ['Paxos, one member gone', true, true],
  ['Mencius, one member gone', false, true],
];

const messages: readonly Line[] = MESSAGE_LINES.map(([name, isPlainPaxos, hasFailed]) => ({
  name,
  isDashed: hasFailed,
  points: COUNTS.map((count) => [count, messagesFor(count, isPlainPaxos, hasFailed)] as const),
}));

const wan: readonly { readonly name: string; readonly times: readonly number[] }[] = [
  { name: 'Mencius', times: new Sites((options) => new MenciusCore(options)).writeMs(undefined, WAN_MS) },
  ...SITES.map((leader) => {
    const sites = new Sites((options) => new RaftCore(options), leader);
    sites.elect(leader);
    return { name: `Raft, led by ${leader}`, times: sites.writeMs(leader, WAN_MS) };
  }),
];
const meanOf = (times: readonly number[]): number => times.reduce((sum, ms) => sum + ms, 0) / times.length;

writeFileSync(
  'docs/images/mencius-messages.svg',
  plot({
    title: 'Messages until all members know the instances',
    x: 'instances',
    lines: messages,
  }),
);
writeFileSync(
  'docs/images/mencius-sites.svg',
  plot({
    title: 'Mean time of a write in ms, by the site of its client',
    x: 'site',
    ticks: SITES,
    lines: wan.map(({ name, times }) => ({ name, points: times.map((ms, rank) => [rank, ms] as const) })),
  }),
);
writeFileSync(
  'docs/internals/mencius.md',
  `# Mencius compared

What [\`mencius\` replication](../designs/primary-and-mencius.md#buckets-that-every-replica-writes) costs beside Raft and plain Paxos.
The figures are message counts and virtual time of the protocol cores, so every machine gets the same.
\`npm run docs:mencius\` generates this page.

## Three sites far from each other

Round trips take 50 ms between a and b, 80 ms between a and c, and 120 ms between b and c.
At each site one client writes without pause. Mean time of a write:

${tableOf(
  ['', ...SITES.map((site) => `client at ${site}`), 'all'],
  wan.map(({ name, times }) => [name, ...[...times, meanOf(times)].map((ms) => `${ms.toFixed(0)} ms`)]),
)}

![Mean time of a write, by the site of its client](../images/mencius-sites.svg)

With Raft a client far from the leader also pays the round trip to the leader.
With Mencius no site has the leader's advantage: a write waits until all members have used or skipped their earlier instances.
Members with writes of their own announce that unprompted.

## Messages

The messages until three members have learned the instances, which are decided one after the other.
With one member gone, only the other two count:

${tableOf(
  ['instances', ...messages.map(({ name }) => name)],
  COUNTS.map((count, at) => [count, ...messages.map(({ points }) => points[at]![1])]),
)}

![Messages until all members know the instances](../images/mencius-messages.svg)

The owner of an instance needs no prepare phase. The instances of a member that is gone need both phases of Paxos.
Buckets revoke many such instances at once, which this count does not use.

## Time of some scenarios

Virtual time on a network whose messages take 0.5 to 2.5 ms, mean of ${RUNS} runs with its 95 % interval:

${tableOf(
  ['', 'Mencius', 'Paxos'],
  SCENARIOS.map((scenario) => [scenario.name, timeOf(scenario, false), timeOf(scenario, true)]),
)}
`,
);
