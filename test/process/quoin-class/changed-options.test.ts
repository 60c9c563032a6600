/** Changed `security.users` and `buckets` of an application, from the build. */
import { afterEach, expect, test } from 'vitest';
import { cleanUp, newDirectory, quoin } from '../../support/processes/applications.js';

afterEach(cleanUp);

const withPassword = (password: string) => ({
  listen: {},
  security: { users: [{ name: 'app', password, rules: '~* +@all' }] },
});

async function read(url: string | undefined, login = ''): Promise<string | undefined> {
  await using client = await quoin.open(url!.replace('//', `//${login}`));
  return await client
    .bucket()
    .getText('card')
    .catch(({ code }: { code: string }) => code);
}

test('added users close a directory, and a replaced password does not come back', async () => {
  const directory = newDirectory();
  {
    await using open = await quoin.open(directory);
    await open.bucket().set('card', '4111');
  }
  for (const [password, valid, refused] of [
    ['leaked', 'app:leaked@', ''],
    ['fresh', 'app:fresh@', 'app:leaked@'],
    ['leaked', 'app:fresh@', 'app:leaked@'],
  ] as const) {
    await using db = await quoin.open(directory, withPassword(password));
    expect([await read(db.url, refused), await read(db.url, valid)]).toEqual(['NOT_AUTHENTICATED', '4111']);
  }
  await expect(quoin.open(directory, withPassword('$PASSWORD'))).rejects.toThrow('looks like a placeholder');
});

test('a new ttl fails the opening of a directory and of its URL, and a longer one applies', async () => {
  const directory = newDirectory();
  const carts = (ttl: string) => ({ buckets: [{ name: 'carts', ttl }] });
  const rejection = {
    code: 'CONFIG_INVALID',
    message: expect.stringContaining('`quoin bucket update carts --ttl 1m`'),
  };
  await (await quoin.open(directory, carts('1h'))).close();
  await expect(quoin.open(directory, carts('1m'))).rejects.toMatchObject(rejection);
  await using db = await quoin.open(directory, { listen: {}, ...carts('2h') });
  await db.createBucket({ name: 'carts', ttl: '2h' });
  await expect(quoin.open(directory, { listen: {}, ...carts('1m') })).rejects.toMatchObject(rejection);
  await expect(quoin.open(db.url!, carts('1m'))).rejects.toMatchObject(rejection);
  for (const ttl of ['3h', '1h', '2h']) await (await quoin.open(db.url!, carts(ttl))).close();
  await db.createBucket({ name: 'carts', ttl: '3h' });
});

test('an application may create its buckets at a URL, but needs a further right to change one', async () => {
  const rules = '~* +@all -quoin.bucket|update';
  const security = { users: [{ name: 'app', password: 'secret', rules }] };
  await using db = await quoin.open(newDirectory(), { listen: {}, security });
  const url = db.url!.replace('//', '//app:secret@');
  await (await quoin.open(url, { buckets: [{ name: 'carts', ttl: '1h' }] })).close();
  await expect(quoin.open(url, { buckets: [{ name: 'carts' }] })).rejects.toMatchObject({
    code: 'NOT_PERMITTED',
  });
});
