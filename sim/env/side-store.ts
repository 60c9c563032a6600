/**
 * A side store in memory that behaves like a real one in a crash. Its contents outlive the process. A batch becomes durable in
 * three parts, its number last, so a process that dies in between leaves part of it.
 */
import type { SideBatch, SideStore, SideWrite } from '../../src/engine/disk/side-store.js';
import type { DiskBatch, DiskTable, DiskWrite, EngineKind } from '../../src/engine/types.js';
import type { SimulatedDiskContents, SimulatedDiskStoreOptions } from './disk-store.js';
import { SimulatedDiskStore } from './disk-store.js';

const NUMBER = 'number';

export class SimulatedSideStore implements SideStore {
  readonly kind: EngineKind;
  readonly opened: Promise<void>;
  readonly failure = undefined;
  readonly #contents: SimulatedDiskContents;
  readonly #store: SimulatedDiskStore;

  constructor(
    contents: SimulatedDiskContents,
    options: SimulatedDiskStoreOptions & { readonly kind: EngineKind },
  ) {
    this.kind = options.kind;
    this.#contents = contents;
    this.#store = new SimulatedDiskStore(contents, options);
    this.opened = new Promise((resolve) => options.clock.defer(resolve));
  }

  /** The process has died. */
  crash(): void {
    this.#store.crash();
  }

  get applied(): number {
    return Number(this.#store.note(NUMBER) ?? 0);
  }

  tables(): string[] {
    return this.#store.tables().filter((name) => (this.#contents.tables.get(name)?.count ?? 0) > 0);
  }

  openTable(name: string): DiskTable {
    return this.#store.openTable(name);
  }

  async apply({ number, dropped, cleared, writes }: SideBatch): Promise<void> {
    for (const table of dropped) this.#store.dropTable(table);
    const all = [...writes];
    const half = all.length >>> 1;
    await this.#commit({ cleared, tables: byTable(all.slice(0, half)) });
    await this.#commit({ tables: byTable(all.slice(half)) });
    await this.#commit({ notes: new Map([[NUMBER, Buffer.from(String(number))]]) });
  }

  #commit(batch: Partial<DiskBatch>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#store.commit({ tables: new Map(), notes: new Map(), ...batch }, (error) =>
        error === undefined ? resolve() : reject(error),
      );
    });
  }

  close(): Promise<void> {
    return this.#store.close();
  }
}

function byTable(writes: readonly SideWrite[]): Map<string, DiskWrite[]> {
  const tables = new Map<string, DiskWrite[]>();
  for (const write of writes) {
    const existing = tables.get(write.table);
    if (existing === undefined) tables.set(write.table, [write]);
    else existing.push(write);
  }
  return tables;
}
