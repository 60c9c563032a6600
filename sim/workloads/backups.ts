/**
 * An operator who backs up a bucket while clients write, restores the backup into an empty bucket, and reads that. The copy must have
 * every write that was acknowledged before the backup began, byte for byte, and no part of a transaction or a script.
 *
 * Faults may make a round fail. The last round runs in the healed cluster, and must succeed.
 */
import { QuoinError } from '../../src/base/errors.js';
import type { NodeServer } from '../../src/node/types.js';
import { type BackupChunk, readBackup } from '../../src/services/backup/format.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedClient } from '../client.js';
import type { SimulatedCluster } from '../cluster.js';
import { RespClients } from '../resp/clients.js';
import { restoreBackup } from '../resp/restore.js';
import type { AtomicWriteWorkload } from './atomic-writes.js';
import { type SizeOptions, SizeWorkload } from './sizes.js';
import type { FinalRead, Workload } from './workload.js';

/** The hash tag of the keys that this workload writes. */
export const BACKUP_TAG = '{backups}';

const WRITES_PER_ROUND = 8;
const MAX_WRITES = 40;
const BUDGET_BYTES = 48 * 1024;
const PAUSE_MS = 1500;
const BACKUP_TIMEOUT_MS = 15_000;
/** This share of the backups is read slowly, so that snapshots and migrations fall between the cut and the scan. */
const SLOW_READER_RATE = 0.5;
const MAX_STALL_MS = 4000;

export interface BackupOptions extends Pick<SizeOptions, 'connections' | 'history' | 'hasCollections'> {
  readonly cluster: SimulatedCluster;
  readonly bucket: string;
  /** The empty buckets that restores fill, one each. The last one is kept for the healed cluster. */
  readonly targets: readonly string[];
  /** The keys of these workloads are restored and checked too. */
  readonly atomicWrites: readonly AtomicWriteWorkload[];
}

interface Backup {
  readonly chunks: readonly BackupChunk[];
  readonly startedMs: number;
}

function drawStallMs({ random }: SimulatedClient): number {
  return random.chance(SLOW_READER_RATE) ? random.between(0, MAX_STALL_MS) : 0;
}

export class BackupWorkload implements Workload {
  readonly name = 'backups';
  operations = 0;
  readonly counters = { backups: 0, stalledBackups: 0, checkedRestores: 0 };
  readonly #options: BackupOptions;
  readonly #items: SizeWorkload;
  readonly #targets: string[];

  constructor(options: BackupOptions) {
    this.#options = options;
    this.#items = new SizeWorkload({ ...options, prefix: BACKUP_TAG, budgetBytes: BUDGET_BYTES });
    this.#targets = [...options.targets];
  }

  operate(client: SimulatedClient, done: () => void): void {
    const isWrite = ++this.operations % (WRITES_PER_ROUND + 1) !== 0 && this.#items.operations < MAX_WRITES;
    const pause = (): void => client.later(client.random.between(0, 2 * PAUSE_MS), done);
    if (isWrite) this.#items.write(client, done);
    else
      this.#backUp(client, drawStallMs(client), (backup) => {
        if (backup === undefined || this.#targets.length === 1) pause();
        else this.#restore(client, backup, this.#targets.shift()!, pause);
      });
  }

  #backUp(client: SimulatedClient, stallMs: number, done: (backup: Backup | undefined) => void): void {
    const { cluster, bucket } = this.#options;
    const startedMs = client.nowMs;
    const chunks: BackupChunk[] = [];
    const download = async (server: NodeServer): Promise<void> => {
      try {
        for await (const chunk of readBackup(server.admin.backups.make({ buckets: [bucket] }))) {
          chunks.push(chunk);
          if (chunk.kind === 'head' && stallMs > 0) await this.#stall(server, stallMs);
        }
      } catch (error) {
        this.#noteFailure(client, error);
        throw error;
      }
    };
    cluster.gateway.administer(
      client.random,
      download,
      (isComplete) => {
        if (isComplete) this.counters.backups++;
        done(isComplete ? { chunks, startedMs } : undefined);
      },
      BACKUP_TIMEOUT_MS,
    );
  }

  /** Never resolves if the node ends meanwhile, because its backup ends with it. */
  #stall(server: NodeServer, forMs: number): Promise<void> {
    const { cluster } = this.#options;
    this.counters.stalledBackups++;
    return new Promise((resolve) => {
      cluster.later(forMs, () => {
        const node = cluster.running().find((candidate) => candidate.server === server);
        if (node !== undefined) cluster.within(node.id, resolve);
      });
    });
  }

  #restore(
    client: SimulatedClient,
    { chunks, startedMs }: Backup,
    bucket: string,
    done: (isChecked: boolean) => void,
  ): void {
    const { cluster, atomicWrites } = this.#options;
    const target = new RespClients(cluster, bucket);
    const isWanted = (key: string): boolean =>
      key.startsWith(BACKUP_TAG) || atomicWrites.some(({ keys }) => keys.includes(key));
    const audits = [this.#items, ...atomicWrites].map((source) =>
      source.createAudit(target, startedMs, this.name),
    );
    const audit = (hasSucceeded: boolean): void => {
      const next = audits.shift();
      if (hasSucceeded && next !== undefined) next(client, audit);
      else {
        if (hasSucceeded) this.counters.checkedRestores++;
        done(hasSucceeded);
      }
    };
    restoreBackup({ chunks, isWanted, client, target }).then(
      () => client.later(0, () => audit(true)),
      (error: unknown) => {
        this.#noteFailure(client, error);
        client.later(0, () => done(false));
      },
    );
  }

  /** Faults may interrupt a backup or a restore, but must not damage it. */
  #noteFailure(client: SimulatedClient, error: unknown): void {
    const { cluster } = this.#options;
    if (!(error instanceof QuoinError)) cluster.report(error);
    else if (error.code === 'BACKUP_DAMAGED')
      cluster.report(new SimulationViolation(this.name, error.message));
    else if (error.code !== 'UNREACHABLE') client.lastFailedRead = `a backup (${error.message})`;
  }

  finalReads(): readonly FinalRead[] {
    if (this.operations === 0) return [];
    return [
      (client, done) =>
        this.#backUp(client, 0, (backup) => {
          if (backup === undefined) done(false);
          else this.#restore(client, backup, this.#targets[0]!, done);
        }),
    ];
  }

  check(): void {
    // Each copy is checked after its restore.
  }
}
