/** The lifecycle of embedded nodes: an application that dies, stops and restarts, single nodes, and clusters that shrink. */
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { build } from 'esbuild';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { TestAuthority } from '../../support/certificates.js';
import { IS_CAMPAIGN, variants } from '../../support/effort.js';
import {
  cleanUp,
  connect,
  end,
  newDirectory,
  quoin,
  ROOT,
  run,
  runNode,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

const DOORS_ANYWHERE = { resp: '127.0.0.1:0', http: '127.0.0.1:0', grpc: '127.0.0.1:0' };
const NODES = IS_CAMPAIGN ? 3 : 1;

let directory: string;
beforeEach(() => {
  directory = newDirectory();
  // These hooks run in reverse order, so the nodes of a test stop before their directories are removed.
  onTestFinished(cleanUp);
});

describe('an application with an embedded cluster', () => {
  const KEEPER = `
    import { startCluster } from 'quoin';
    const cluster = await startCluster({ dir: process.env.DIRECTORY, nodes: ${NODES} });
    const bucket = cluster.bucket();
    for (let count = 0; ; count++) {
      await bucket.set('key:' + count, String(count));
      process.stdout.write(count + '\\n');
    }`;

  test('keeps every acknowledged write after SIGKILL', async () => {
    const keeper = await run(KEEPER, { DIRECTORY: directory });
    let acknowledged = -1;
    keeper.onLine((line) => {
      acknowledged = Number(line);
    });
    await waitFor('some writes', TIMEOUT_MS, () => (acknowledged >= 50 ? true : undefined));
    keeper.kill('SIGKILL');
    await keeper.exited;
    const cluster = await quoin.startCluster({ dir: directory });
    try {
      const bucket = cluster.bucket();
      const keys = Array.from({ length: acknowledged + 1 }, (_, index) => String(index));
      expect(await Promise.all(keys.map((key) => bucket.getText(`key:${key}`)))).toEqual(keys);
    } finally {
      await cluster.close();
    }
  });

  test.each([
    ['Ctrl-C', '', 'SIGINT'],
    // Slower than a signal without a listener.
    [
      'a listener of its own',
      "process.once('SIGTERM', () => setTimeout(() => process.exit(7), 100));",
      'SIGTERM',
    ],
  ] as const)('removes its temporary directory when it exits on %s', async (_way, listener, signal) => {
    const application = await run(
      `import { startCluster } from 'quoin';
      ${listener}
      const cluster = await startCluster({ nodes: 1 });
      await cluster.bucket().set('key', 'value');
      process.stdout.write('started\\n');`,
      { TMPDIR: directory },
    );
    await application.line((line) => line === 'started', TIMEOUT_MS);
    expect(readdirSync(directory)).toHaveLength(1);
    application.kill(signal);
    expect(await end(application)).toBe(listener === '' ? null : 7);
    expect(readdirSync(directory)).toEqual([]);
  });

  test('fails with DISK_FAILED if its directory cannot be created', async () => {
    await expect(quoin.startCluster({ dir: '/proc/quoin/cluster' })).rejects.toMatchObject({
      code: 'DISK_FAILED',
      message: expect.stringContaining('/proc/quoin/cluster'),
    });
  });

  test('keeps its data and addresses across a restart, and locks its directory', async () => {
    // Of two simultaneous starts one fails, and leaves the addresses of the other as they are.
    const starts = [1, 2].map(() => quoin.startCluster({ dir: directory, nodes: NODES }));
    await expect(Promise.all(starts)).rejects.toThrow('is already open in this process');
    const first = await Promise.any(starts);
    const addresses = first.nodes.map((node) => node.addresses);
    await first.bucket().set('key', 'value');
    await expect(quoin.startCluster({ dir: directory })).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' });
    expect(await first.bucket().getText('key')).toBe('value');
    await first.close();
    const second = await quoin.startCluster({ dir: directory });
    try {
      expect(second.nodes.map((node) => node.addresses)).toEqual(addresses);
      expect(await second.bucket().getText('key')).toBe('value');
    } finally {
      await second.close();
    }
  });

  test('supports TLS and users, like a standalone node', async () => {
    const authority = new TestAuthority();
    const { cert, key, ca } = authority.files('cluster', { names: ['n1', 'n2', '127.0.0.1'] });
    const users = [{ name: 'app', password: 'secret', rules: '~* +@all' }];
    const cluster = await quoin.startCluster({ nodes: 2, security: { tls: { cert, key, ca }, users } });
    try {
      await cluster.bucket().set('key', 'value');
      expect(await cluster.publish('news', 'hello')).toBe(0);
      const nodes = cluster.nodes.map((node) => `https://${node.addresses.http}`);
      const read = async (password: string): Promise<string | undefined> => {
        const client = connect({ nodes, username: 'app', password, tls: { ca: authority.certificate } });
        return await client
          .bucket()
          .getText('key')
          .finally(() => client.close());
      };
      expect(await read('secret')).toBe('value');
      await expect(read('wrong')).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
    } finally {
      await cluster.close();
      authority.remove();
    }
  });
});

describe('a cluster whose nodes stop one by one', () => {
  test('serves and watches with a majority, and without one serves eventual calls with r and w of 1', async () => {
    const cluster = await quoin.startCluster();
    try {
      const [first, second, last] = cluster.nodes;
      const bucket = last!.bucket('quorum');
      await bucket.set('key', 'three', { w: 3 });
      const rejection = { code: 'QUORUM_UNREACHABLE', definite: true };
      // A write that is sent before the node has noticed the loss has an unknown outcome.
      const untilRejected = (r: number): Promise<void> =>
        expect.poll(() => bucket.get('key', { r }).catch((error: unknown) => error)).toMatchObject(rejection);

      const changes = cluster.bucket().watch({ prefix: 'count' });
      await changes.ready();
      const count = async (): Promise<void> => {
        for (let step = 0; step < 4; step++) {
          const sum = await cluster.bucket().increment('count');
          expect((await changes.next()).value).toMatchObject({
            type: 'put',
            value: Buffer.from(String(sum)),
          });
        }
      };
      await count();
      await Promise.all([first!.close(), count()]);
      await count();
      await changes.return?.();
      await expect(first!.bucket().get('count')).rejects.toMatchObject({ code: 'CLOSED' });
      expect(await last!.bucket().getText('count')).toBe('12');

      await untilRejected(3);
      await expect(bucket.set('key', 'none', { w: 3 })).rejects.toMatchObject(rejection);
      await bucket.set('key', 'two', { w: 2 });
      expect(await bucket.getText('key', { r: 2 })).toBe('two');

      await second!.close();
      await untilRejected(2);
      await expect(bucket.set('key', 'none')).rejects.toMatchObject(rejection);
      await expect(bucket.delete('key', { w: 2 })).rejects.toMatchObject(rejection);
      await bucket.set('key', 'one', { w: 1 });
      expect(await bucket.getText('key', { r: 1 })).toBe('one');
      expect(await bucket.delete('key', { w: 1 })).toBe(true);
      const leaderless = await waitFor('the node to miss its leaders', TIMEOUT_MS, async () => {
        const answer = await fetch(`http://${last!.addresses.http}/readyz`);
        const body = (await answer.json()) as { readonly leaderless?: readonly number[] };
        return body.leaderless?.length === 4 ? body.leaderless : undefined;
      });
      expect(leaderless).toEqual([0, 1, 2, 3]);
      await bucket.set('key', 'leaderless', { w: 1 });
      expect(await bucket.getText('key', { r: 1 })).toBe('leaderless');
    } finally {
      await cluster.close();
    }
    await expect(cluster.bucket().get('key')).rejects.toMatchObject({ code: 'CLOSED' });
  });
});

describe('a single embedded node', () => {
  test('binds free ports, serves alone, and reports a port that is in use', async () => {
    const free = { resp: '127.0.0.1:0', http: '127.0.0.1:0', grpc: '127.0.0.1:0' };
    const logged: string[] = [];
    const note = (_fields: object, message: string): void => {
      logged.push(message);
    };
    const node = await quoin.startNode({
      node: { dataDir: join(directory, 'n1') },
      listen: free,
      logger: { trace: note, debug: note, info: note, warn: note, error: note },
    });
    try {
      await node.ready(TIMEOUT_MS);
      await node.bucket().set('key', 'value');
      const client = connect({ nodes: [`http://${node.addresses.http}`] });
      expect(await client.bucket().getText('key')).toBe('value');
      expect(logged).toContain('the node serves');
      for (const door of variants(['grpc', 'resp', 'http'] as const))
        await expect(
          quoin.startNode({
            node: { dataDir: join(directory, 'n2') },
            listen: { ...free, [door]: node.addresses[door] },
          }),
        ).rejects.toMatchObject({
          code: 'ADDRESS_IN_USE',
          message: expect.stringContaining(node.addresses[door]),
        });
      expect(await client.bucket().getText('key')).toBe('value');
      client.close();
    } finally {
      await node.close();
    }
  });

  test('fails with PACKAGE_MISSING if a bundler has separated it from its package', async () => {
    const application = join(directory, 'application.mjs');
    await build({
      stdin: {
        contents: `
          import { startNode } from 'quoin';
          await startNode({ node: { dataDir: 'data' } }).catch(({ code, remedy }) => console.log(code, remedy));`,
        resolveDir: ROOT,
      },
      outfile: application,
      bundle: true,
      platform: 'node',
      format: 'esm',
    });
    const program = await runNode([application], { directory });
    expect(await end(program)).toBe(0);
    expect(program.output()).toMatch(/^PACKAGE_MISSING .*bundler/);
    expect(readdirSync(directory)).toEqual(['application.mjs']);
  });

  test('releases its directory and keeps its data when its thread dies', async () => {
    const options = {
      node: { dataDir: join(directory, 'n1') },
      listen: DOORS_ANYWHERE,
    };
    const program = await run(
      `
      import { Worker } from 'node:worker_threads';
      import { startNode } from 'quoin';
      const options = JSON.parse(process.env.OPTIONS);
      // The node does not expose its thread, so this captures it as it starts.
      const threads = [];
      const on = Worker.prototype.on;
      Worker.prototype.on = function (...args) {
        if (!threads.includes(this)) threads.push(this);
        return on.apply(this, args);
      };
      const first = await startNode(options);
      await first.ready();
      await first.bucket().set('key', 'value');
      const lost = first.bucket().set('lost', 'x').catch((error) => error.code);
      await new Promise(setImmediate);
      await threads[0].terminate();
      console.log(['OUTCOME_UNKNOWN', 'CLOSED'].includes(await lost) || Number.isInteger(await lost));
      console.log((await first.ended)?.code, first.running);
      await first.close();
      const second = await startNode(options);
      await second.ready();
      console.log(await second.bucket().getText('key'));
      await second.close();`,
      { OPTIONS: JSON.stringify(options) },
    );
    expect([await end(program), program.output()]).toEqual([0, 'true\nINTERNAL false\nvalue\n']);
  });

  test('chooses another port if a program takes the one that was chosen for port 0', async () => {
    const program = await run(
      `
      import { createServer } from 'node:net';
      import { Worker } from 'node:worker_threads';
      import { startNode } from 'quoin';
      // The node's thread gets its configuration only after the port has been taken.
      let taken;
      const { postMessage } = Worker.prototype;
      Worker.prototype.postMessage = function (message) {
        Worker.prototype.postMessage = postMessage;
        taken = message.configuration.listen.resp;
        const server = createServer().unref();
        server.listen(Number(taken.split(':')[1]), '127.0.0.1', () => this.postMessage(message));
      };
      const node = await startNode(JSON.parse(process.env.OPTIONS));
      await node.ready();
      console.log(node.addresses.resp === taken);
      await node.close();`,
      { OPTIONS: JSON.stringify({ node: { dataDir: join(directory, 'n1') }, listen: DOORS_ANYWHERE }) },
    );
    expect([await end(program), program.output()]).toEqual([0, 'false\n']);
  });

  test('starts despite process-only V8 flags, and does not keep the process alive', async () => {
    const code = `import('quoin').then(async ({ startNode }) => {
      const { connect } = await import('quoin/client');
      const listen = { resp: '127.0.0.1:0', http: '127.0.0.1:0', grpc: '127.0.0.1:0' };
      const dataDir = ${JSON.stringify(join(directory, 'n1'))};
      await startNode({ listen: { resp: 'nowhere' } }).catch((error) => console.log(error.code));
      const node = await startNode({ node: { dataDir }, listen });
      await startNode({ node: { dataDir }, listen }).catch((error) => console.log(error.code));
      await node.ready();
      const client = connect({ nodes: ['http://' + node.addresses.http] });
      await client.bucket().set('key', 'value');
      console.log(await client.bucket().getText('key'));
      const stopping = node.close();
      console.log(await node.bucket().get('key').catch((error) => error.code));
      await stopping;
      await node.close();
    });`;
    const program = await runNode(['--max-old-space-size=2048', '--expose-gc', '-e', code]);
    expect([await end(program), program.output()]).toEqual([
      0,
      'CONFIG_INVALID\nDIRECTORY_IN_USE\nvalue\nCLOSED\n',
    ]);
  });
});

describe('instances of a service', () => {
  type StartOptions = NonNullable<Parameters<typeof quoin.startNode>[0]>;

  async function startReady(options: StartOptions): ReturnType<typeof quoin.startNode> {
    const node = await quoin.startNode({ listen: DOORS_ANYWHERE, ...options });
    onTestFinished(() => node.close());
    await node.ready(TIMEOUT_MS);
    return node;
  }

  test('leave, rejoin as new nodes, and share one certificate if they only coordinate', async () => {
    const authority = new TestAuthority();
    onTestFinished(() => authority.remove());
    const secured = (name: string): StartOptions => {
      const { cert, key, ca } = authority.node(name);
      return { security: { tls: { cert, key, ca } } };
    };
    const first = await startReady({ ...secured('n1'), node: { id: 'n1', dataDir: join(directory, 'n1') } });
    await first.bucket().set('key', 'value');
    await expect(first.leave()).rejects.toMatchObject({ code: 'LAST_NODE' });
    const cluster = { join: [first.addresses.grpc] };
    // With its small weight the node has few slots to take and to return.
    const node = { id: 'n2', dataDir: join(directory, 'n2'), weight: 0.002 };
    const second = await startReady({ ...secured('n2'), node, cluster });
    const reason = new Error('changed my mind');
    await expect(second.leave({ signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
    await Promise.all([second.leave(), second.leave()]);
    expect([second.running, await second.ended]).toEqual([false, undefined]);
    await second.leave();

    const coordinating = { ...secured('app'), cluster };
    const startCoordinator = () => startReady({ ...coordinating, node: { roles: ['coordinator'] } });
    const [one, other] = await Promise.all([startCoordinator(), startCoordinator()]);
    expect([one.id, other.id]).toEqual([expect.stringMatching(/^app~/), expect.stringMatching(/^app~/)]);
    const ask = async (method: string, path: string): Promise<string> => {
      const url = `https://${first.addresses.http}${path}`;
      const [answer] = await once(request(url, { method, ca: authority.certificate }).end(), 'response');
      return await text(answer);
    };
    await other.close();
    expect(existsSync(other.dataDir)).toBe(false);
    await expect.poll(() => ask('GET', '/v1/nodes')).not.toContain(other.id);

    // A removal, as after a long pause, does not invalidate any of the application's handles.
    const changes = one.bucket().watch({ prefix: 'late' });
    await changes.ready();
    const identity = (): string => readFileSync(join(one.dataDir, 'node.json'), 'utf8');
    const before = identity();
    await ask('DELETE', `/v1/nodes/${one.id}`);
    await expect.poll(identity).not.toBe(before);
    await first.bucket().set('late', 'news');
    expect((await changes.next()).value).toMatchObject({ key: 'late' });
    await changes.return?.();

    // The options name no other node, like those of a node that began the cluster alone.
    const returned = await startReady({ ...secured('n2'), node });
    expect(await returned.bucket().getText('key')).toBe('value');
    expect(existsSync(join(directory, 'n2.removed', 'node.json'))).toBe(true);
  });

  test('of a new version create its new buckets, and apply a longer ttl', async () => {
    const node = { dataDir: join(directory, 'n1') };
    await (await startReady({ node, buckets: [{ name: 'carts', ttl: '1h' }] })).close();
    const next = await startReady({ node, buckets: [{ name: 'carts', ttl: '2h' }, { name: 'orders' }] });
    await next.bucket('orders').set('1', 'tea');
    await next.createBucket({ name: 'carts', ttl: '2h' });

    const client = connect({ nodes: [`redis://${next.addresses.resp}`] });
    onTestFinished(() => client.close());
    await (await client.createBucket({ name: 'mails', engine: 'memory' })).set('1', 'hello');
    for (const creator of [next, client]) {
      expect(await (await creator.createBucket({ name: 'mails', engine: 'memory' })).getText('1')).toBe(
        'hello',
      );
      await expect(creator.createBucket({ name: 'mails' })).rejects.toMatchObject({ code: 'BUCKET_EXISTS' });
      await expect(creator.createBucket({ name: 'x', ttl: 'soon' })).rejects.toMatchObject({
        code: 'WRONG_ARGUMENTS',
      });
      await creator.createBucket({ name: 'default' });
    }
  });
});
