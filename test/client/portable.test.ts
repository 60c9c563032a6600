/** The client without Node.js APIs, as a bundler builds it for browsers and edge runtimes. */
import { createContext, runInContext } from 'node:vm';
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { startHttpServer } from '../../src/api/http/index.js';
import type { connect } from '../../src/client/index.js';
import { FakeNode } from '../support/fakes/fake-node.js';

/** What such runtimes have; `Buffer` comes with the bundler or the runtime. */
const GLOBALS = {
  ...{ AbortController, AbortSignal, Buffer, URL, crypto, fetch, performance },
  ...{ clearInterval, clearTimeout, setInterval, setTimeout },
};

test('the client loads without Node.js modules, and works over fetch', async () => {
  const { outputFiles, metafile } = await build({
    entryPoints: ['src/client/index.ts'],
    bundle: true,
    platform: 'neutral',
    mainFields: ['module', 'main'],
    format: 'iife',
    globalName: 'quoin',
    write: false,
    metafile: true,
  });
  expect(Object.values(metafile.outputs).flatMap(({ imports }) => imports)).toEqual([]);
  const context = createContext({ ...GLOBALS });
  runInContext(outputFiles[0]!.text, context);
  const quoin = context.quoin as { readonly connect: typeof connect };
  expect(() => quoin.connect({ nodes: ['redis://127.0.0.1:7001'] })).toThrow(/no TCP.*http:\/\//);
  const server = await startHttpServer({ node: new FakeNode(), address: '127.0.0.1:0' });
  const client = quoin.connect({ nodes: [`http://${server.address}`] });
  const bucket = client.bucket();
  const version = await bucket.set('a/b ключ', 'value');
  expect(await bucket.getEntry('a/b ключ')).toMatchObject({ version });
  expect(await bucket.compareAndSet('a/b ключ', 'absent', 'other')).toBeUndefined();
  expect(await bucket.getText('a/b ключ')).toBe('value');
  expect(await bucket.delete('a/b ключ')).toBe(true);
  const refused = { code: 'NOT_SUPPORTED' };
  await expect(client.publish('news', 'hello')).rejects.toMatchObject(refused);
  await expect(client.subscribe('news').next()).rejects.toMatchObject(refused);
  client.close();
  await server.close();
});
