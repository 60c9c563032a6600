/**
 * Chord at the size of a large cluster: members join until a ring has its full size, then keys are searched, members die and
 * others join. Run directly (`npx tsx sim/chord/lookups.ts`, which takes a minute or two), it prints the table of
 * `docs/internals/simulation.md`.
 */
import { fileURLToPath } from 'node:url';
import { ChordRing } from './ring.js';

const TIMING = { periodMs: 1000, timeoutMs: 500 };
const SUCCESSORS = 8;
const MAX_SETTLING_MS = 60_000;
/** Number of periods until each member has renewed all its fingers. */
const FINGER_PERIODS = 24;

export interface ChordReport {
  readonly members: number;
  /** Searches in an ordered ring, and in one where a tenth of the members have just died. */
  readonly calm: SearchReport;
  readonly withDead: SearchReport;
  /** Time from the death of a tenth of the nodes until every node knows its neighbours. */
  readonly repairedMs: number;
  /** The same time when as many nodes join as die. */
  readonly churnedMs: number;
}

export interface SearchReport {
  readonly meanHops: number;
  /** Searches without a result, or with a member that is not responsible. */
  readonly failed: number;
}

export function simulateChord(seed: string, members: number, searches: number): ChordReport {
  const ring = new ChordRing({
    seed,
    successors: SUCCESSORS,
    timing: TIMING,
    mostLatencyMs: 20,
    tickMs: 50,
  });
  ring.begin(SUCCESSORS + 1);
  while (ring.nodes.length < members) {
    const newcomers = Math.min(ring.nodes.length, members - ring.nodes.length);
    for (let count = 0; count < newcomers; count++) ring.join();
    settle(ring);
  }
  ring.runFor(FINGER_PERIODS * TIMING.periodMs);
  const calm = search(ring, searches);
  const share = Math.round(members / 10);
  killSome(ring, share);
  const withDead = search(ring, searches);
  const repairedMs = settle(ring);
  killSome(ring, share);
  for (let count = 0; count < share; count++) ring.join();
  return { members, calm, withDead, repairedMs, churnedMs: settle(ring) };
}

function settle(ring: ChordRing): number {
  const tookMs = ring.settle(MAX_SETTLING_MS);
  if (tookMs === undefined) throw new Error(`the ring is not in order after ${MAX_SETTLING_MS} ms`);
  return tookMs;
}

function killSome(ring: ChordRing, count: number): void {
  for (let killed = 0; killed < count; killed++) ring.kill(ring.random.pick(ring.nodes));
}

function search(ring: ChordRing, count: number): SearchReport {
  const positions = ring.inOrder().map(({ position }) => position);
  let hops = 0;
  let failed = 0;
  let open = count;
  for (let number = 0; number < count; number++) {
    const target = ring.anyPosition();
    const owner = positions.find((position) => position >= target) ?? positions[0];
    ring.locate(ring.random.pick(ring.nodes), target, (located) => {
      open--;
      if (located?.owner.position === owner) hops += located!.hops;
      else failed++;
    });
  }
  while (open > 0) ring.runFor(TIMING.periodMs);
  return { meanHops: hops / (count - failed), failed };
}

function printTable(): void {
  const seconds = (ms: number): string => (ms / 1000).toFixed(0);
  const lines = [
    '| members | hops | ½ log₂ N + 1 | hops, a tenth dead | failed searches | in order after a tenth died, s | after a fifth changed, s |',
    '|---|---|---|---|---|---|---|',
  ];
  for (const members of [256, 1024, 4096]) {
    const { calm, withDead, repairedMs, churnedMs } = simulateChord('1', members, 10_000);
    const cells = [
      members,
      calm.meanHops.toFixed(2),
      (Math.log2(members) / 2 + 1).toFixed(0),
      withDead.meanHops.toFixed(2),
      calm.failed + withDead.failed,
      seconds(repairedMs),
      seconds(churnedMs),
    ];
    lines.push(`| ${cells.join(' | ')} |`);
  }
  process.stdout.write(`${lines.join('\n')}\n`);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) printTable();
