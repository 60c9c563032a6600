/** What plain seeds draw. No cluster runs here. */
import { describe, expect, it } from 'vitest';
import { findConflict, findExclusion, type Setup, type SwitchName } from '../../sim/draws/conflicts.js';
import { FAULTS } from '../../sim/draws/faults.js';
import { FEATURES } from '../../sim/draws/features.js';
import { drawPlainSwarm, SWITCHES } from '../../sim/draws/plain.js';
import { PairTable } from '../../sim/draws/table.js';
import { SeededRandom } from '../../sim/env/random.js';
import { defaultConfiguration } from '../../src/config/types.js';

const MANAGED: Setup = { topology: 'managed', nodes: 5, updates: false };
const NAMES = Object.keys(SWITCHES) as SwitchName[];

function drawSeeds(setup: Setup, count: number) {
  return Array.from({ length: count }, (_, seed) => drawPlainSwarm(new SeededRandom(String(seed)), setup));
}

describe.each<Setup>([
  MANAGED,
  { ...MANAGED, updates: true },
  { ...MANAGED, topology: 'static' },
  { ...MANAGED, topology: 'chord', updates: true },
])('seeds of $topology, with updates: $updates', (setup) => {
  const seeds = drawSeeds(setup, 600);
  const drawn = new Map(NAMES.map((name) => [name, seeds.filter(({ switches }) => switches.includes(name))]));
  const count = (name: SwitchName, other?: SwitchName): number =>
    drawn.get(name)!.filter(({ switches }) => other === undefined || switches.includes(other)).length;

  it('draw every switch that has no reason to be absent', () => {
    expect(NAMES.filter((name) => count(name) === 0)).toEqual(
      NAMES.filter((name) => findExclusion(name, setup) !== undefined),
    );
    expect(count('default as shipped')).toBeGreaterThan(seeds.length / 2);
    expect(seeds.every(({ swarm }) => swarm.topology === setup.topology)).toBe(true);
    expect(seeds.every(({ swarm }) => swarm.updateEveryMs > 0)).toBe(setup.updates);
  });

  it('combine features and faults about as often as chance predicts, unless they conflict', () => {
    for (const feature of NAMES.filter((name) => name in FEATURES))
      for (const fault of NAMES.filter((name) => name in FAULTS)) {
        const predicted = (count(feature) * count(fault)) / seeds.length;
        const pair = `${feature} and ${fault}`;
        if (findConflict(feature, fault) !== undefined) expect(count(feature, fault), pair).toBe(0);
        else if (predicted > 15) expect(count(feature, fault), pair).toBeGreaterThan(predicted / 4);
      }
  });

  it('leave off what they have not drawn', () => {
    for (const { swarm, switches } of seeds.slice(0, 30))
      for (const name of NAMES.filter((other) => other in FAULTS && !switches.includes(other)))
        expect(swarm).toMatchObject(SWITCHES[name].off ?? {});
  });
});

it.each([false, true])('at least half of the seeds use the shipped bucket, with updates: %s', (updates) => {
  const { replication, engine, keys, historyBytes = 0 } = defaultConfiguration().buckets[0]!;
  const shipped = drawSeeds({ ...MANAGED, updates }, 200).filter(({ switches }) =>
    switches.includes('default as shipped'),
  );
  expect(shipped.length).toBeGreaterThanOrEqual(100);
  for (const { swarm } of shipped)
    expect(swarm).toMatchObject({ replication, engine, historyBytes, keysTogether: keys === 'together' });
});

describe('the table of pairs', () => {
  const table = new PairTable(MANAGED);
  table.add(['locks', 'pipelines', 'crashes', 'slow frames'], { crashes: 3, checkedPipelines: 1 });
  table.add(['locks', 'pipelines', 'crashes', 'slow frames'], { crashes: 0 });

  it('counts only the runs in which both had an effect', () => {
    expect(table.getCell('locks', 'slow frames')).toBe(2);
    expect(table.getCell('locks', 'crashes')).toBe(1);
    expect(table.getCell('pipelines', 'slow frames')).toBe(1);
    expect(table.getCell('queues', 'crashes')).toBe(0);
  });

  it('gives the reason for a pair that cannot meet', () => {
    expect(table.getCell('locks', 'blackouts')).toContain('a blackout may lose');
    expect(table.getCell('locks', 'ring changes')).toContain('--topology chord');
  });

  it('prints counts and reasons under the label of their fault', () => {
    const text = table.format();
    const row = /^locks .*/m.exec(text)![0].split(/ +/);
    const findCell = (fault: string) => row[1 + Number(new RegExp(`F(\\d+) ${fault}`).exec(text)![1])];
    expect(findCell('crashes')).toBe('1');
    expect(text).toContain(`\n${findCell('blackouts')}: a blackout may lose`);
    expect(text).toMatch(/\n4 of \d+ possible pairs met$/);
    for (const name of NAMES) expect(text).toContain(name);
  });
});
