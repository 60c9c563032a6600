/**
 * Keeps a copy of a table through its watch, under all faults. The copy and its position outlive the instance that watches, and the
 * next one resumes there. The watcher also leaves its watch inside some commits, and resumes at that change's position.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Changes } from '../../src/client/bucket/changes.js';
import type { RowChange } from '../../src/client/tables/types.js';
import type { ApplicationInstance } from './instance.js';
import type { UserRow } from './table-model.js';
import type { ApplicationWorld } from './world.js';

const CHECKER = 'table watches';
/** The watcher pauses before each response, so that it falls behind and costs few calls. */
const PAUSE_MS = 200;
/** The watcher leaves its watch after one of this many changes inside a commit. */
const LEAVES_EVERY = 5;
const SYNCED_WITHIN_MS = 30_000;

export class TableWatcher {
  readonly #world: ApplicationWorld;
  /** The ids of the writes of each row. */
  readonly #rows = new Map<unknown, readonly string[]>();
  readonly #delivered = new Set<string>();
  #position = '0';
  #innerChanges = 0;
  #instance: ApplicationInstance | undefined;

  constructor(world: ApplicationWorld) {
    this.#world = world;
  }

  /** Lets the instance watch, unless another one does. */
  resume(instance: ApplicationInstance, watch: (after: string) => Changes<RowChange<UserRow>>): void {
    if (this.#instance?.isAlive === true) return;
    this.#instance = instance;
    this.#follow(instance, watch).catch((error: unknown) =>
      instance.require(false, CHECKER, `the watch ends with ${String(error)}`),
    );
  }

  /** Requires that the copy comes to equal the rows of a table that no longer changes. */
  async verify(instance: ApplicationInstance, rows: readonly UserRow[]): Promise<void> {
    const expected = new Map(rows.map(({ id, writes }) => [id, writes]));
    for (let waitedMs = 0; !isDeepStrictEqual(this.#rows, expected); waitedMs += PAUSE_MS) {
      if (waitedMs > SYNCED_WITHIN_MS)
        return instance.require(false, CHECKER, 'the watch has missed a change');
      await instance.sleep(PAUSE_MS);
    }
  }

  async #follow(
    instance: ApplicationInstance,
    watch: (after: string) => Changes<RowChange<UserRow>>,
  ): Promise<void> {
    let pausedAtMs = -1;
    for (let isInsideCommit = true; isInsideCommit;) {
      isInsideCommit = false;
      for await (const change of watch(this.#position)) {
        if (pausedAtMs < this.#world.nowMs) await instance.sleep(PAUSE_MS);
        pausedAtMs = this.#world.nowMs;
        this.#apply(instance, change);
        this.#position = change.position;
        isInsideCommit = !change.endsCommit && this.#innerChanges++ % LEAVES_EVERY === 0;
        if (isInsideCommit) break;
      }
    }
    throw new Error('no error');
  }

  #apply(instance: ApplicationInstance, { type, key, value, position }: RowChange<UserRow>): void {
    if (type === 'reset') {
      this.#rows.clear();
      this.#delivered.clear();
      return;
    }
    const change = `the ${type} of row ${String(key)} at ${position}`;
    instance.require(!this.#delivered.has(change), CHECKER, `${change} comes twice`);
    this.#delivered.add(change);
    const before = this.#rows.get(key) ?? [];
    const isNext = value === undefined || before.every((id, at) => id === value.writes[at]);
    instance.require(isNext, CHECKER, `${change} cannot follow the writes ${before.join()}`);
    if (value === undefined) this.#rows.delete(key);
    else this.#rows.set(key, value.writes);
    this.#world.count('watchedRows');
  }
}
