/** Reads the intact data of a simulated store with damaged pages, and makes a new store from it with the code for real ones. */
import { KEY_HASH_END } from '../../src/base/slots.js';
import { parseBucketId } from '../../src/engine/disk/table-names.js';
import type { KeyHashRange } from '../../src/engine/record.js';
import { rebuildSide } from '../../src/engine/repair/rebuild-side.js';
import {
  copySalvaged,
  type RebuildReport,
  type SalvagedStore,
} from '../../src/engine/repair/salvaged-store.js';
import type { DiskWrite, EngineKind } from '../../src/engine/types.js';
import type { Env } from '../../src/env/env.js';
import { SimulatedDiskContents, SimulatedDiskStore, SimulatedDiskTable } from './disk-store.js';
import { SimulatedSideStore } from './side-store.js';

function salvage(contents: SimulatedDiskContents, files: SalvagedStore['files']): SalvagedStore {
  return {
    files,
    notes: { found: contents.notes, lost: contents.lostNotes },
    tables: () => [...contents.tables.keys()],
    *records(name, damage): Generator<DiskWrite> {
      const lost = [...(contents.lostRanges.get(name) ?? [])].sort((a, b) => a.fromKeyHash - b.fromKeyHash);
      for (const range of lost) damage.onRange(range);
      const table = new SimulatedDiskTable(name, contents);
      for (const { fromKeyHash, toKeyHash } of between(lost)) {
        const found: DiskWrite[] = [];
        table.scan(
          fromKeyHash,
          toKeyHash,
          (keyHash, key, record) => {
            found.push({ keyHash, key, ...record });
            return true;
          },
          (damaged) => damage.onRecord(damaged),
        );
        yield* found;
      }
    },
  };
}

/** Returns the gaps between these ranges, which are sorted. */
function between(lost: readonly KeyHashRange[]): KeyHashRange[] {
  const whole: KeyHashRange[] = [];
  let fromKeyHash = 0;
  for (const range of lost) {
    if (range.fromKeyHash > fromKeyHash) whole.push({ fromKeyHash, toKeyHash: range.fromKeyHash });
    fromKeyHash = Math.max(fromKeyHash, range.toKeyHash);
  }
  if (fromKeyHash < KEY_HASH_END) whole.push({ fromKeyHash, toKeyHash: KEY_HASH_END });
  return whole;
}

/** Replaces the whole content by its readable part. */
export async function rebuildContents(
  home: SimulatedDiskContents,
  sides: ReadonlyMap<EngineKind, SimulatedDiskContents>,
  { clock, disk }: Pick<Env, 'clock' | 'disk'>,
): Promise<RebuildReport> {
  const fresh = new SimulatedDiskContents();
  const store = new SimulatedDiskStore(fresh, { clock });
  const report = await copySalvaged(salvage(home, { directory: '', disk, clock }), store);
  let { damagedParts } = report;
  for (const [kind, contents] of sides) {
    if (contents.notes.size + contents.tables.size === 0) continue;
    const old = new SimulatedSideStore(contents, { clock, kind });
    const freshSide = new SimulatedDiskContents();
    const openFresh = (): SimulatedSideStore => new SimulatedSideStore(freshSide, { clock, kind });
    const damaged = await rebuildSide({ home: store, kind, old, openFresh });
    if (damaged > 0) contents.putBack(freshSide);
    damagedParts += damaged;
  }
  home.putBack(fresh);
  return { ...report, damagedParts };
}

/** Counts records with wrong checksums, and unreadable pages. */
export function countDamage(contents: SimulatedDiskContents): number {
  let count = contents.lacksNotes ? 1 : 0;
  for (const name of contents.tables.keys()) {
    // Tables that belong to the node itself are expendable, and are never read completely.
    if (!isOfBucket(name)) continue;
    const lost = contents.lostRanges.get(name)?.length ?? 0;
    count += lost;
    if (lost > 0) continue;
    new SimulatedDiskTable(name, contents).scan(
      0,
      KEY_HASH_END,
      () => true,
      () => {
        count++;
      },
    );
  }
  return count;
}

export function isOfBucket(table: string): boolean {
  return parseBucketId(table) !== undefined;
}
