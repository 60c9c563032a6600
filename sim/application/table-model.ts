/** What the rows of a table must be, given the replies that its writers have had. A row records the ids of its writes. */
import type { ApplicationInstance } from './instance.js';
import { WriteOutcomes } from './write-outcomes.js';

export interface UserRow {
  readonly id: number;
  /** The ids of the write that has added the row, and of its updates. */
  readonly writes: readonly string[];
  readonly email: string;
  /** A row stays in its team. */
  readonly team: number;
  readonly rank: number;
  /** Version 2 adds this field. */
  readonly city?: string;
  /** The id of the latest write. Version 2 renames this field to `label`. */
  readonly tag?: string | undefined;
  readonly label?: string | undefined;
}

export interface ModelRow {
  readonly id: number;
  readonly team: number;
  /** Several callers try to add such a row. Only the others are deleted, so no row is added twice. */
  readonly isContested: boolean;
  readonly expires: boolean;
  inserts: number;
  /** The acknowledged writes. */
  readonly writes: string[];
  deletion: 'none' | 'begun' | 'acknowledged';
  /** Whether the row has been written by version 2, or before its migration began. */
  mustBeMigrated: boolean;
}

export class TableModel {
  readonly outcomes = new WriteOutcomes('table rows');
  readonly rows: ModelRow[] = [];
  /** The rows that have tried to take each address. */
  readonly #claims = new Map<string, Set<number>>();
  /** The writes that any read has shown. */
  readonly #seen = new Set<string>();

  claim(email: string, id: number): string {
    this.#claims.set(email, (this.#claims.get(email) ?? new Set<number>()).add(id));
    return email;
  }

  isClaimedTwice(email: string): boolean {
    return this.#claims.get(email)!.size > 1;
  }

  /** Call it before a read. It returns the check of what the read finds for these rows. */
  expectRows(
    instance: ApplicationInstance,
    expected: readonly ModelRow[],
  ): (found: readonly UserRow[]) => void {
    const before = expected.map((row) => ({ row, writes: [...row.writes], deletion: row.deletion }));
    return (found) => {
      const byId = new Map(found.map((row) => [row.id, row]));
      instance.require(byId.size === found.length, 'table rows', 'a read has a row twice');
      for (const { writes } of found) for (const id of writes) this.#seen.add(id);
      for (const { id, writes, tag, label = tag } of found)
        instance.require(label === writes.at(-1), 'migrations', `the renamed field of row ${id} is outdated`);
      for (const { row, writes, deletion } of before) {
        const stored = byId.get(row.id);
        const lost = writes.filter((id) => stored?.writes.includes(id) !== true);
        const isKept =
          stored === undefined
            ? lost.length === 0 || row.deletion !== 'none'
            : lost.length === 0 && deletion !== 'acknowledged';
        if (!isKept)
          instance.require(
            false,
            'table rows',
            `row ${row.id} is ${JSON.stringify(stored)}, not ${JSON.stringify(row)}`,
          );
      }
    };
  }

  /** Checks the rows of one moment. */
  verifyUnique(instance: ApplicationInstance, rows: readonly UserRow[]): void {
    const owners = new Map<string, number>();
    for (const { id, email } of rows) {
      instance.require(
        !owners.has(email),
        'unique values',
        `rows ${owners.get(email)} and ${id} have ${email}`,
      );
      owners.set(email, id);
    }
  }

  verifyWrites(instance: ApplicationInstance, rows: readonly UserRow[]): void {
    const stored = rows.flatMap(({ writes }) => writes);
    const current = new Set(stored);
    const deleted = new Set(this.rows.flatMap(({ deletion, writes }) => (deletion === 'none' ? [] : writes)));
    const gone = [...this.#seen].filter((id) => !current.has(id));
    this.outcomes.verify(instance, [...stored, ...gone], (id) => deleted.has(id));
  }
}
