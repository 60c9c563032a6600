/**
 * The latest appointment that this node has seen in each shard with manual failover, kept in `epochs.json`. Every node of the
 * store is thereby a witness for every shard. Hellos carry the epochs, and a restarted node waits for the hellos of all reachable
 * nodes (`node/directory/rollback-check.ts`). So a replaced primary learns of its successor before it resumes.
 *
 * Invariant: a shard's epoch never goes back. A shard that is removed and added again is another shard, whose epochs begin at 0.
 */
import { sealJson, unsealJson } from '../../../../base/encoding/sealed-json.js';
import { QuoinError } from '../../../../base/errors.js';
import type { Logger } from '../../../../base/logger.js';
import type { KnownMap } from '../../../../cluster/known-map.js';
import { getShardCounts } from '../../../../cluster/map.js';
import type { Disk } from '../../../../env/env.js';
import { StateFile } from '../../../../env/state-file.js';
import { isShardEpochList, type ShardEpoch } from '../../../../peers/hello.js';
import { isLaterAppointment } from '../../../../protocol/primary/appointment.js';

const REMEMBERED_RESTARTS = 16;

export interface ShardEpochsOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
  readonly known: Pick<KnownMap, 'current'>;
  readonly onRaised: (epoch: ShardEpoch) => void;
  readonly onFailure: (error: Error) => void;
}

function findLastRestart(appointment: ShardEpoch): number {
  return appointment.restarts.at(-1)?.epoch ?? 0;
}

/** Returns what is known with both records, or undefined if `next` adds nothing. */
function merge(next: ShardEpoch, known: ShardEpoch | undefined): ShardEpoch | undefined {
  if (known === undefined || next.addedAt > known.addedAt)
    return isLaterAppointment(next.epoch, 0) || next.restarts.length > 0 ? next : undefined;
  if (next.addedAt < known.addedAt || isLaterAppointment(known.epoch, next.epoch)) return undefined;
  if (isLaterAppointment(next.epoch, known.epoch)) return next;
  const addsBase = known.base === undefined && next.base !== undefined;
  const added = next.restarts.filter(({ epoch }) => epoch > findLastRestart(known));
  if (!addsBase && added.length === 0) return undefined;
  return {
    ...(addsBase ? next : known),
    restarts: [...known.restarts, ...added].slice(-REMEMBERED_RESTARTS),
  };
}

export class ShardEpochs {
  readonly #options: ShardEpochsOptions;
  readonly #file: StateFile;
  readonly #epochs = new Map<number, ShardEpoch>();
  readonly #stored: Map<number, ShardEpoch>;

  constructor(options: ShardEpochsOptions) {
    this.#options = options;
    const path = `${options.directory}/epochs.json`;
    this.#file = new StateFile(options.disk, path);
    for (const epoch of this.#read(path)) this.#epochs.set(epoch.group, epoch);
    this.#stored = new Map(this.#epochs);
  }

  /** The other nodes have the same epochs, so a damaged file is no reason to stay down. */
  #read(path: string): readonly ShardEpoch[] {
    const { disk, logger } = this.#options;
    if (!disk.exists(path)) return [];
    try {
      const unsealed = unsealJson(path, disk.read(path), '');
      if (unsealed?.isSealed === true && isShardEpochList(unsealed.value.epochs))
        return unsealed.value.epochs;
    } catch (error) {
      if (!(error instanceof QuoinError) || error.code !== 'DIRECTORY_DAMAGED') throw error;
    }
    logger.warn(
      { path },
      'the stored epochs are damaged, and are learned again from the other nodes: check the disk for faults',
    );
    return [];
  }

  /** Returns the epochs for a hello, or undefined if there are none. */
  list(): readonly ShardEpoch[] | undefined {
    return this.#epochs.size === 0 ? undefined : [...this.#epochs.values()];
  }

  find(group: number): ShardEpoch | undefined {
    return this.#ifCurrent(this.#epochs.get(group));
  }

  findStored(group: number): ShardEpoch | undefined {
    return this.#ifCurrent(this.#stored.get(group));
  }

  /** Describes an epoch of which only the number is known. */
  describe(group: number, epoch: number): ShardEpoch {
    return {
      group,
      addedAt: this.#findAddition(group),
      epoch,
      base: undefined,
      isLossy: false,
      restarts: [],
    };
  }

  note(epoch: ShardEpoch): void {
    const next = merge(epoch, this.#epochs.get(epoch.group));
    if (next === undefined) return;
    this.#epochs.set(next.group, next);
    this.#file.store(sealJson({ epochs: this.list() }), (error) => {
      if (error === undefined) this.#stored.set(next.group, next);
      else this.#options.onFailure(error);
    });
    this.#options.onRaised(next);
  }

  async close(): Promise<void> {
    await this.#file.settled();
  }

  #ifCurrent(epoch: ShardEpoch | undefined): ShardEpoch | undefined {
    return epoch !== undefined && epoch.addedAt === this.#findAddition(epoch.group) ? epoch : undefined;
  }

  /** Returns the number of the resharding that last added the shard, or 0 if the store began with it. */
  #findAddition(group: number): number {
    const { current } = this.#options.known;
    const counts = current === undefined ? [] : getShardCounts(current);
    const isAddition = (count: number, at: number): boolean =>
      count >= group && (counts[at - 1] ?? 0) < group;
    return Math.max(0, counts.findLastIndex(isAddition));
  }
}
