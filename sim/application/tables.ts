/** A table with indexes, whose code is deployed in a new version while the old one goes on writing (`docs/develop/tables.md`). */
import { QuoinError } from '../../src/base/errors.js';
import { hasErrorCode } from '../../src/client/bucket/key-errors.js';
import type { SeededRandom } from '../env/random.js';
import { type Application, type ApplicationOperation, collectValues, createSchema } from './application.js';
import type { ApplicationInstance } from './instance.js';
import { type ModelRow, TableModel, type UserRow } from './table-model.js';
import { TableWatcher } from './table-watcher.js';
import type { ApplicationWorld } from './world.js';
import { DeliberateError } from './write-outcomes.js';

const TEAMS = 3;
/** Writes go to this many of the latest rows and addresses, so that they collide. */
const HOT_ROWS = 3;
const PAGE_ROWS = 4;
const DEPLOY_AFTER_OPERATIONS = 25;
/** An old instance is replaced with this probability at each operation, once the first one has been. */
const REPLACEMENT_RATE = 0.01;
/** Other processes can starve the reader of a whole table. */
const MAX_SNAPSHOT_RUNS = 3;
/** After the migration has begun, one of this many starts is a rollback to the old code. */
const STARTS_PER_ROLLBACK = 3;
const ROW_TTL_MS = 30 * 86_400_000;
const INDEXED_FIELDS = { byEmail: 'email', byTeam: 'team', byRank: 'rank', byCity: 'city' } as const;

type IndexName = keyof typeof INDEXED_FIELDS;

function declareUsers({ bucket }: ApplicationInstance, isNew: boolean) {
  const schema = createSchema<UserRow>(({ id, writes, email, team, rank, city, tag, label }) => ({
    ...{ id, writes, email, team, rank },
    ...(isNew ? { city: city ?? 'nowhere', label } : { tag }),
  }));
  const added = { byRank: ['rank'], byCity: ['city'] } as const;
  return bucket.table('users', schema, {
    key: ['id'],
    unique: { byEmail: ['email'] },
    indexes: { byTeam: ['team'], ...(isNew ? added : ({} as typeof added)) },
    version: isNew ? 2 : 1,
    // These are the two deploys with which the manual renames a field.
    upgrade: isNew
      ? ({ tag, ...row }: Record<string, unknown>) => ({ city: 'upgraded', ...row, label: tag ?? row.label })
      : ({ label, ...row }: Record<string, unknown>) => ({ tag: label, ...row }),
  });
}

interface TableUser {
  readonly instance: ApplicationInstance;
  readonly users: ReturnType<typeof declareUsers>;
  readonly isNew: boolean;
}

export class TableApplication implements Application {
  readonly #world: ApplicationWorld;
  readonly #model = new TableModel();
  readonly #watcher: TableWatcher;
  #operations = 0;
  #emails = 0;
  #laterStarts = 0;
  #stage: 'old' | 'deployed' | 'migrating' = 'old';

  constructor(world: ApplicationWorld) {
    this.#world = world;
    this.#watcher = new TableWatcher(world);
  }

  start(instance: ApplicationInstance): ApplicationOperation {
    const isRollback = this.#stage === 'migrating' && ++this.#laterStarts % STARTS_PER_ROLLBACK === 0;
    const isNew = this.#stage !== 'old' && !isRollback;
    const user = { instance, users: declareUsers(instance, isNew), isNew };
    let startup: Promise<boolean> | undefined;
    return async (random) => {
      this.#watch(user);
      startup ??= this.#prepare(user, random);
      let isPrepared = false;
      try {
        isPrepared = await startup;
      } finally {
        if (!isPrepared) startup = undefined;
      }
      if (isPrepared) await this.#operate(user, random);
    };
  }

  async audit(instance: ApplicationInstance): Promise<void> {
    const user = { instance, users: declareUsers(instance, true), isNew: true };
    this.#watch(user);
    if (!(await this.#prepare(user, instance.random))) throw new DeliberateError('the lock was lost');
    // The old code is gone, so that call has migrated whatever it has written, and has left no mark.
    for (const row of this.#model.rows) row.mustBeMigrated = true;
    const rows = await this.#verifySnapshot(user);
    const marks = await collectValues(instance.bucket.entries({ prefix: 'table:users:old:' }));
    // A repair keeps the old name of the renamed field, which a rewrite removes.
    const stored = await collectValues(instance.bucket.entries({ prefix: 'table:users:row:' }));
    const repaired = stored.filter((row) => row.includes('"tag"') && row.includes('"label"'));
    const left = marks.length + (await user.users.rewrite()) - repaired.length;
    instance.require(left === 0, 'migrations', `prepare() has left ${left} marks or stale rows`);
    this.#model.verifyWrites(instance, rows);
    // Readers skip an entry without its row, so the keys are counted too.
    const entries = await collectValues(instance.bucket.entries({ prefix: 'table:users:index:' }));
    const expected = rows.length * Object.keys(INDEXED_FIELDS).length;
    instance.require(
      entries.length === expected,
      'indexes',
      `there are ${entries.length} entries, not ${expected}`,
    );
    const { invalid, stale, missing, duplicates } = await user.users.check();
    instance.require(
      invalid + stale + missing + duplicates === 0,
      'indexes',
      'check() finds faults in a sound table',
    );
    await this.#verifyExpiries(instance);
    await this.#watcher.verify(instance, rows);
  }

  #watch({ instance, users }: TableUser): void {
    this.#watcher.resume(instance, (after) => users.watch({ after }));
  }

  /** Resolves to false if the migration has lost its lock. */
  async #prepare(user: TableUser, random: SeededRandom): Promise<boolean> {
    const { instance, users, isNew } = user;
    const written = (): ModelRow[] => this.#model.rows.filter(({ writes }) => writes.length > 0);
    if (isNew && this.#stage === 'deployed' && written().length > 0) {
      const row = this.#addRow(random);
      await this.#insert(user, row, random).catch((error: unknown) => {
        if (!hasErrorCode(error, 'NOT_SUPPORTED')) throw error;
      });
      // Old code may insert the same row meanwhile, which does not set this flag.
      const isEarly = row.mustBeMigrated && this.#stage === 'deployed';
      instance.require(!isEarly, 'migrations', 'version 2 writes before prepare()');
    }
    if (isNew && this.#stage !== 'migrating') {
      this.#stage = 'migrating';
      for (const row of written()) row.mustBeMigrated = true;
    }
    try {
      await users.prepare();
    } catch (error) {
      if (hasErrorCode(error, 'LOCK_LOST')) return false;
      // Each change of this schema has raised the version, so a stale row is one that the migration has missed.
      const isStale =
        hasErrorCode(error, 'NOT_SUPPORTED') && error.message.includes('an index would miss it');
      instance.require(!isStale, 'migrations', String(error));
      throw error;
    }
    if (isNew) this.#world.count('preparedTables');
    return true;
  }

  async #operate(user: TableUser, random: SeededRandom): Promise<void> {
    const isDue = ++this.#operations > DEPLOY_AFTER_OPERATIONS;
    if (!user.isNew && isDue && (this.#stage === 'old' || random.chance(REPLACEMENT_RATE))) {
      if (this.#stage === 'old') this.#stage = 'deployed';
      return user.instance.crash();
    }
    const row = this.#model.rows.at(-1 - random.integer(HOT_ROWS));
    const kind = random.float();
    if (row === undefined || kind < 0.2) await this.#insert(user, this.#addRow(random), random);
    else if (kind < 0.25) await this.#setMany(user, random);
    else if (kind < 0.35) await (row.isContested ? this.#insert(user, row, random) : this.#delete(user, row));
    else if (kind < 0.7) await this.#updateAtOnce(user, row, random);
    else if (kind < 0.85) await this.#lookUp(user, row);
    else if (kind < 0.95) await this.#readPages(user, row.team);
    else await this.#verifySnapshot(user);
  }

  #addRow(random: SeededRandom): ModelRow {
    const { rows } = this.#model;
    const [id, team] = [rows.length, random.integer(TEAMS)];
    const traits = { isContested: random.chance(0.5), expires: random.chance(0.3) };
    rows.push({ id, team, ...traits, inserts: 0, writes: [], deletion: 'none', mustBeMigrated: false });
    return rows[id]!;
  }

  #drawEmail({ id }: ModelRow, random: SeededRandom): string {
    const number = random.chance(0.4) ? this.#emails - random.integer(HOT_ROWS) : ++this.#emails;
    return this.#model.claim(`e${number}`, id);
  }

  #drawValue({ isNew }: TableUser, row: ModelRow, random: SeededRandom): UserRow {
    row.inserts++;
    const writes = [this.#model.outcomes.createId()];
    return {
      id: row.id,
      writes,
      [isNew ? 'label' : 'tag']: writes[0],
      email: this.#drawEmail(row, random),
      team: row.team,
      rank: random.integer(9),
    };
  }

  /** Records a write that resolves to whether it has written. A duplicate needs a rival. */
  async #write(
    { instance, isNew }: TableUser,
    row: ModelRow,
    id: string,
    emails: readonly string[],
    write: Promise<boolean>,
  ): Promise<void> {
    try {
      if (!(await this.#model.outcomes.track(instance, id, write, (hasWritten) => hasWritten))) return;
      row.writes.push(id);
      row.mustBeMigrated ||= isNew;
      this.#world.count('checkedRows');
    } catch (error) {
      if (!(error instanceof QuoinError) || error.duplicate === undefined) throw error;
      const { index } = error.duplicate;
      const hasRival =
        index === 'primary key' ? row.inserts > 1 : emails.some((email) => this.#model.isClaimedTwice(email));
      instance.require(
        hasRival,
        'unique values',
        `row ${row.id} is a duplicate in ${index}, but has no rival`,
      );
    }
  }

  async #insert(user: TableUser, row: ModelRow, random: SeededRandom): Promise<void> {
    const { instance, users } = user;
    const value = this.#drawValue(user, row, random);
    const options = row.expires ? { ttlMs: ROW_TTL_MS } : {};
    const write = random.pick<() => Promise<unknown>>([
      () => users.insert(value, options),
      () => users.setIfAbsent(value, options),
      () => instance.bucket.transaction((tx) => tx.table(users).insert(value, options)),
    ]);
    await this.#write(user, row, value.writes[0]!, [value.email], write().then(Boolean));
  }

  async #setMany(user: TableUser, random: SeededRandom): Promise<void> {
    // `set` would replace what a rival has written, so these rows have none.
    const rows = [1, 2].map(() =>
      Object.assign(this.#addRow(random), { isContested: false, expires: false }),
    );
    const values = rows.map((row) => this.#drawValue(user, row, random));
    const emails = values.map(({ email }) => email);
    const write = user.users.setMany(values).then(() => true);
    await Promise.all(rows.map((row, at) => this.#write(user, row, values[at]!.writes[0]!, emails, write)));
  }

  /** Calls on one row may share a commit. */
  async #updateAtOnce(user: TableUser, row: ModelRow, random: SeededRandom): Promise<void> {
    const update = (): Promise<void> => {
      const id = this.#model.outcomes.createId();
      const emails = random.chance(0.3) ? [this.#drawEmail(row, random)] : [];
      const rank = random.integer(9);
      const change = (old: UserRow): UserRow => ({
        ...old,
        writes: [...old.writes, id],
        [user.isNew ? 'label' : 'tag']: id,
        rank,
        email: emails[0] ?? old.email,
      });
      return this.#write(user, row, id, emails, user.users.update(row.id, change).then(Boolean));
    };
    const updates = Array.from({ length: 1 + random.integer(3) }, update);
    await Promise.allSettled(updates);
    await Promise.all(updates);
  }

  async #delete({ users }: TableUser, row: ModelRow): Promise<void> {
    if (row.deletion === 'none') row.deletion = 'begun';
    if (await users.delete(row.id)) row.deletion = 'acknowledged';
  }

  async #lookUp({ instance, users }: TableUser, row: ModelRow): Promise<void> {
    const check = this.#model.expectRows(instance, [row]);
    const found = await users.get(row.id);
    check(found === undefined ? [] : [found]);
    if (found === undefined) return;
    const owner = await users.index('byEmail').get(found.email);
    if (owner?.id === row.id && owner.email === found.email) return;
    const isChanged = (await users.get(row.id))?.writes.length !== found.writes.length;
    instance.require(
      isChanged,
      'indexes',
      `${found.email} of row ${row.id} leads to ${JSON.stringify(owner)}`,
    );
  }

  /** A loop is not a snapshot, but it has all rows that do not move. */
  async #readPages({ instance, users }: TableUser, team: number): Promise<void> {
    const check = this.#model.expectRows(
      instance,
      this.#model.rows.filter((row) => row.team === team),
    );
    const rows: UserRow[] = [];
    let after: { after?: string } = {};
    for (let limit = PAGE_ROWS, count = limit; count === limit && rows.length <= this.#model.rows.length;) {
      count = 0;
      limit *= rows.length === 0 ? 1 : 2;
      for await (const { value, position } of users
        .index('byTeam')
        .entries({ prefix: [team], limit, ...after })) {
        rows.push(value);
        after = { after: position };
        count++;
      }
    }
    check(rows);
    const isOrdered = rows.every((row, at) => row.team === team && row.id > (rows[at - 1]?.id ?? -1));
    instance.require(isOrdered, 'indexes', `the pages of team ${team} are out of order`);
  }

  async #verifySnapshot({ instance, users, isNew }: TableUser): Promise<UserRow[]> {
    const names: IndexName[] = isNew ? ['byEmail', 'byTeam', 'byRank', 'byCity'] : ['byEmail', 'byTeam'];
    const check = this.#model.expectRows(instance, this.#model.rows);
    const migrated = new Set(
      this.#model.rows.flatMap(({ id, mustBeMigrated }) => (mustBeMigrated ? id : [])),
    );
    let runs = 0;
    const [rows = [], ...indexes] = await instance.bucket.transaction((tx) => {
      if (++runs > MAX_SNAPSHOT_RUNS) throw new DeliberateError('the table is too busy');
      const table = tx.table(users);
      const ordered = names.flatMap((name) => (name === 'byEmail' ? [] : [table.index(name).entries()]));
      return Promise.all([table.entries(), table.index('byEmail').entries(), ...ordered].map(collectValues));
    });
    this.#model.verifyUnique(instance, rows);
    check(rows);
    for (const [at, name] of names.entries()) {
      const field = INDEXED_FIELDS[name];
      // Old code may have written a row without a city since the migration began, and such a row sorts first until its repair.
      const hasOrder = ({ id }: UserRow): boolean => name !== 'byCity' || migrated.has(id);
      const listed = indexes[at]!.filter(hasOrder).map(({ id }) => id);
      const expected = rows
        .filter(hasOrder)
        .sort((one, other) =>
          one[field] === other[field] ? one.id - other.id : one[field]! < other[field]! ? -1 : 1,
        )
        .map(({ id }) => id);
      const checker = name === 'byCity' ? 'migrations' : 'indexes';
      instance.require(
        listed.join() === expected.join() && indexes[at]!.length === rows.length,
        checker,
        `${name} has the rows ${listed.join()}, not ${expected.join()}`,
      );
    }
    return rows;
  }

  async #verifyExpiries(instance: ApplicationInstance): Promise<void> {
    const { bucket } = instance;
    const verify = async (key: string): Promise<void> => {
      const { value, expiresAt } = (await bucket.getEntry(key))!;
      const { id, expires } = this.#model.rows[(JSON.parse(String(value)) as UserRow).id]!;
      instance.require(
        expires === (expiresAt !== undefined),
        'table rows',
        `the expiry of row ${id} has changed`,
      );
    };
    const keys: string[] = [];
    for await (const { key } of bucket.entries({ prefix: 'table:users:row:' })) keys.push(key);
    await Promise.all(keys.map(verify));
  }
}
