/**
 * Which run of `quoin restore` may write each bucket of a group (`docs/internals/decisions/replication/restore-fence.md`). The id of
 * a run is a fencing token: once the log has a higher one for the bucket, the run's writes are rejected.
 *
 * Invariant: a write is judged by the runs that precede it in the log, also if a replica defers it (`store/slots/late-slots.ts`).
 * That assumes that a slot is not missing for longer than `MAX_KEPT_RUNS` changes of the run.
 */
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';

const MAX_KEPT_RUNS = 64;

interface Run {
  readonly id: number;
  /** The version of the command that has begun the run. */
  readonly version: number;
}

export class RestoreRuns {
  /** The latest runs by bucket id. Their ids and versions ascend. */
  readonly #runs = new Map<number, Run[]>();

  /** Returns the id of the bucket's run at this version of the log, or 0. */
  findId(bucketId: number, version: number): number {
    return this.#runs.get(bucketId)?.findLast((run) => run.version <= version)?.id ?? 0;
  }

  /** Does nothing unless the id is higher than that of the latest run. */
  begin(bucketId: number, run: Run): void {
    const runs = this.#runs.get(bucketId) ?? [];
    if (run.id > (runs.at(-1)?.id ?? 0)) this.#runs.set(bucketId, [...runs, run].slice(-MAX_KEPT_RUNS));
  }

  drop(bucketId: number): void {
    this.#runs.delete(bucketId);
  }

  clear(): void {
    this.#runs.clear();
  }

  get isEmpty(): boolean {
    return this.#runs.size === 0;
  }

  write(writer: ByteWriter): void {
    writer.varint(this.#runs.size);
    for (const [bucketId, runs] of this.#runs) {
      writer.varint(bucketId);
      writer.varint(runs.length);
      for (const { id, version } of runs) {
        writer.varint(id);
        writer.varint(version);
      }
    }
  }

  read(reader: ByteReader): void {
    this.clear();
    for (let buckets = reader.varint(); buckets > 0; buckets--) {
      const bucketId = reader.varint();
      for (let runs = reader.varint(); runs > 0; runs--)
        this.begin(bucketId, { id: reader.varint(), version: reader.varint() });
    }
  }
}
