/**
 * A model of deploys. Each seed draws a schema and changes it twice, while old and new code write, also through the last release's client.
 * Untouched fields read as before for old and new code, and each index agrees with the rows, rejects, or waits for the repair of marked rows.
 */
import { isDeepStrictEqual } from 'node:util';
import { afterAll, expect, test } from 'vitest';
import { z } from 'zod';
import { type Bucket, type connect, QuoinError } from '../../../src/client/index.js';
import { effort } from '../../support/effort.js';
import { beforeAllWithReleasedClient } from '../../support/released-client.js';
import { seededRandom } from '../../support/seeded-random.js';
import { beforeEachWithBucket, collect, recordWarnings } from './setup.js';

type Row = Record<string, unknown> & { id: number; email: string; team?: string };
type Draw = <Item>(items: readonly Item[]) => Item;

/** A field through its deploys. The schema of each deploy takes the inputs of all others. */
interface Field {
  toSchema(deploy: number): z.ZodType;
  drawInput(): unknown;
}

const IDS = [0, 1, 2, 3, 4];
const DEPLOYS = [0, 1, 2];
const EMAILS = [...'abcdefABCDEF'];
const TEAMS = ['red', 'blue'];
const list = z.string().transform((text) => text.split(','));
const LEAVES: readonly [z.ZodType, unknown[]][] = [
  [z.number().default(7), [1, 2, undefined]],
  [z.coerce.number(), [1, '19.99']],
  [list.default(['a']), ['b', undefined]],
  [list.prefault('a'), ['b', undefined]],
  [z.string().trim(), [' a', 'b']],
  [list, ['a,b', 'c']],
  [z.coerce.date(), ['2020-01-01', 5]],
  [z.union([z.number(), list, z.null()]), [3, 'free', null]],
];

function drawField(draw: Draw, depth: number): Field {
  const kind = depth === 0 ? 'leaf' : draw(['leaf', 'array', 'object', 'object', 'loose']);
  if (kind === 'leaf') {
    const [schema, inputs] = draw(LEAVES);
    return { toSchema: () => schema, drawInput: () => draw(inputs) };
  }
  const inner = drawField(draw, depth - 1);
  if (kind === 'array')
    return {
      toSchema: (deploy) => z.array(inner.toSchema(deploy)),
      drawInput: () =>
        IDS.slice(draw(IDS))
          .map(() => inner.drawInput())
          .filter((item) => item !== undefined),
    };
  const since = draw(DEPLOYS);
  return {
    toSchema(deploy) {
      const shape = {
        inner: inner.toSchema(deploy),
        ...(deploy >= since && { added: z.number().default(0) }),
      };
      return kind === 'loose' ? z.looseObject(shape) : z.object(shape);
    },
    drawInput: () => ({ inner: inner.drawInput(), added: draw(IDS) }),
  };
}

function drawProgram(draw: Draw, name: string, hasVersion: boolean) {
  const fields = ['a', 'b', 'c'].map((field, at) => ({ field, since: draw([0, at]), ...drawField(draw, 3) }));
  const [lowerSince, teamSince, indexSince] = [draw([1, 2]), draw([1, 2]), draw(DEPLOYS)];
  const [usesUpgrade, isLoose] = [draw([true, false]), draw([true, false, false])];
  const declare = (bucket: Bucket, deploy: number) => {
    const known = fields.filter(({ since }) => since <= deploy);
    const shape = {
      id: z.number(),
      email: deploy >= lowerSince ? z.string().toLowerCase() : z.string(),
      team: deploy >= teamSince && !usesUpgrade ? z.string().default('red') : z.string().optional(),
      ...Object.fromEntries(known.map((one) => [one.field, one.toSchema(deploy).optional()])),
    };
    const Base = isLoose ? z.looseObject(shape) : z.object(shape);
    const schema = z.discriminatedUnion('state', [
      Base.extend({ state: z.literal('active'), phone: z.string() }),
      Base.extend({ state: z.literal('erased') }),
    ]) as z.ZodType as z.ZodType<Row, Row>;
    const indexes: Record<string, ['team']> = deploy >= indexSince ? { byTeam: ['team'] } : {};
    const upgrades = usesUpgrade && deploy >= teamSince;
    const table = bucket.table(name, schema, {
      key: ['id'],
      unique: { byEmail: ['email'] },
      indexes,
      ...(upgrades && { upgrade: (stored) => ({ team: 'red', ...stored }) }),
      version: hasVersion ? deploy : 1,
    });
    const drawRow = (id: number): Row => ({
      id,
      email: draw(EMAILS),
      ...((upgrades || draw([true, false])) && { team: draw(TEAMS) }),
      ...draw([{ state: 'active', phone: 'secret' }, { state: 'erased' }]),
      ...Object.fromEntries(known.map((one) => [one.field, one.drawInput()])),
    });
    const ignored = isLoose ? [] : fields.filter(({ since }) => since > deploy).map(({ field }) => field);
    return { table, schema, drawRow, ignored, hasTeamIndex: deploy >= indexSince };
  };
  return declare;
}

type Code = ReturnType<ReturnType<typeof drawProgram>>;

const listRows = async (rows: AsyncIterable<{ value: Row }>) =>
  (await collect(rows)).map(({ value }) => value);

async function areIndexesTrue({ table, hasTeamIndex }: Code): Promise<boolean> {
  const rows = await listRows(table.entries());
  for (const row of rows) if ((await table.index('byEmail').get(row.email))?.id !== row.id) return false;
  for (const team of hasTeamIndex ? TEAMS : []) {
    const found = await listRows(table.index('byTeam').entries({ prefix: [team] }));
    if (
      !isDeepStrictEqual(
        found,
        rows.filter((row) => row.team === team),
      )
    )
      return false;
  }
  return true;
}

/** Makes one write, and checks what `newest` reads of it. */
async function writeAndCheck(draw: Draw, code: Code, newest: Code): Promise<void> {
  const id = draw(IDS);
  const [given, before, own] = [code.drawRow(id), await newest.table.get(id), await code.table.get(id)];
  const step = draw(['set', 'delete', 'update', 'mutate', 'reverse']);
  if (step === 'delete') {
    await code.table.delete(id);
  } else if (before === undefined || step === 'set') {
    await code.table.set(given);
    expect(await code.table.get(id)).toEqual(code.schema.parse(given));
    const after = await newest.table.get(id);
    if (before !== undefined) for (const field of code.ignored) expect(after?.[field]).toEqual(before[field]);
    if (own?.state === 'active' && given.state === 'erased') {
      const raw = bucket.table(code.table.name, z.looseObject({ id: z.number() }), { key: ['id'] });
      expect(await raw.get(id)).not.toHaveProperty('phone');
    }
  } else {
    const team = draw(TEAMS);
    const change = (row: Row): Row => {
      if (step === 'reverse' && Array.isArray(row.a) && Array.isArray(given.a)) row.a.reverse();
      return step === 'update' ? { ...structuredClone(row), team } : Object.assign(row, { team });
    };
    expect(await code.table.update(id, change)).toEqual(change(own!));
    expect(await newest.table.get(id)).toEqual(change(before));
  }
}

let bucket: Bucket;
let released: ReturnType<typeof connect> | undefined;
const connectReleased = beforeAllWithReleasedClient();
beforeEachWithBucket('an embedded node', (fresh, _, nodes) => {
  bucket = fresh;
  released ??= connectReleased({ nodes });
});
afterAll(() => released?.close());

test.each(Array.from({ length: effort(100, 8) }, (_, seed) => seed))(
  'rows and indexes stay consistent through the random deploys of seed %i',
  async (seed) => {
    const warnings = recordWarnings();
    const random = seededRandom(seed);
    const draw: Draw = (items) => items[Math.floor(random() * items.length)]!;
    const hasVersion = seed % 2 === 0;
    const declare = drawProgram(draw, 'deploys', hasVersion);
    /** A new handle makes the first use of each index. */
    const expectTrueOrRejected = async (code: Code): Promise<void> => {
      const { stale, invalid } = await code.table.check();
      expect(invalid).toBe(0);
      if (stale === 0 || hasVersion) return expect(await areIndexesTrue(code)).toBe(stale === 0);
      const counts = ['byEmail', ...(code.hasTeamIndex ? ['byTeam'] : [])].map((name) =>
        code.table.index(name).count(),
      );
      await expect(Promise.all(counts)).rejects.toThrow('declare version: 2');
    };
    let running: Code[] = [];
    for (const deploy of DEPLOYS) {
      const code = declare(bucket, deploy);
      const { table } = code;
      const deleteDuplicates = async (): Promise<void> => {
        const emails = (await listRows(table.entries())).map(({ email }) => email);
        const { duplicates, samples } = await table.check();
        expect(duplicates).toBe(emails.length - new Set(emails).size);
        for (const id of samples.duplicates) await running[0]!.table.delete(id as number);
      };
      if (hasVersion && deploy > 0) {
        await expect(table.set(code.drawRow(0))).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
        await expect(table.index('byEmail').get('a')).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
        await deleteDuplicates();
      }
      if (!hasVersion && (await table.check()).stale > 0) {
        await expect(table.prepare()).rejects.toThrow('declare version: 2');
        await deleteDuplicates();
        await table.rewrite();
      }
      const rows = await listRows(table.entries());
      await table.prepare();
      expect(await listRows(table.entries())).toEqual(rows);
      expect([await areIndexesTrue(code), (await table.check()).missing]).toEqual([true, 0]);
      running.push(code, declare(released!.bucket(bucket.name), deploy));
      // This makes the released client write the catalog, which must keep its version.
      await running.at(-1)!.table.dropIndex('none');
      for (let step = 0; step < 20; step++) {
        const writer = draw([running[0]!, ...running]);
        await writeAndCheck(draw, writer, code).catch((error: unknown) => {
          if (!(error instanceof QuoinError && error.message.includes('unique index'))) throw error;
        });
        if (step % 5 === 0) await expectTrueOrRejected(declare(bucket, deploy));
      }
      running = running.slice(-2);
      await deleteDuplicates();
      await table.rewrite();
      expect([await areIndexesTrue(code), await table.rewrite()]).toEqual([true, 0]);
    }
    // The released client warns of stale rows.
    expect(warnings.filter((text) => !text.includes('changes the stored value'))).toEqual([]);
  },
);
