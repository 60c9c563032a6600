/** `examples/service` and `examples/bank`, installed as a user has them: their own tests, and real
 * instances through a deploy and an autoscaler's kills. */

import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, beforeAll, expect, test } from 'vitest';
import { freeBasePort } from '../../../bench/support/ports.js';
import type { RunningProcess } from '../../../bench/support/processes.js';
import { installPackages, PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { waitFor } from '../../../bench/support/wait.js';
import { campaignTest } from '../../support/campaign-test.js';
import {
  cleanUp,
  end,
  newDirectory,
  ROOT,
  runNode,
  TIMEOUT_MS,
} from '../../support/processes/applications.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-packages');

const PACKAGES = ['@fastify/cookie', 'bullmq', 'fastify', 'ioredis'];
const OWN_PACKAGES = ['@types', 'tsx', 'zod'];
const TSX = ['--import', 'tsx'];
const ORDER_EVERY_MS = 500;
const POLL_MS = 250;

interface Instance {
  readonly address: string;
  readonly program: RunningProcess;
}

let directory: string;

beforeAll(installPackages);
afterEach(cleanUp);

function install(example: string): void {
  directory = newDirectory();
  const filter = (path: string): boolean => !/[/\\](node_modules|\.quoin)$/.test(path);
  cpSync(join(ROOT, 'examples', example), directory, { recursive: true, filter });
  const modules = join(directory, 'node_modules');
  mkdirSync(join(modules, '@fastify'), { recursive: true });
  symlinkSync(join(PACKAGES_FOLDER, 'node_modules/fastify-session-11.2'), join(modules, '@fastify/session'));
  for (const name of OWN_PACKAGES) symlinkSync(join(ROOT, 'node_modules', name), join(modules, name));
  symlinkSync(ROOT, join(modules, 'quoin'));
  for (const name of PACKAGES) symlinkSync(join(PACKAGES_FOLDER, 'node_modules', name), join(modules, name));
}

async function startInstance(settings: Readonly<Record<string, string>>): Promise<Instance> {
  // A killed coordinator leaves its temporary directory behind.
  const environment = { ...settings, PORT: '0', TMPDIR: directory };
  const program = await runNode([...TSX, 'server.ts'], { directory, environment });
  const line = await program.line((text) => text.startsWith('{"id"'), TIMEOUT_MS);
  return { ...(JSON.parse(line) as Omit<Instance, 'program'>), program };
}

function send(url: string, method: string, body?: object, cookie = ''): Promise<Response> {
  return fetch(url, {
    method,
    headers: { cookie, ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
    body: body === undefined ? null : JSON.stringify(body),
  });
}

/** Places orders at all instances in turn, and repeats one that got no answer, as a browser behind a load balancer would. */
class Customer {
  /** The orders that were accepted, with the instance that took each. */
  readonly accepted: { readonly id: string; readonly by: Instance }[] = [];
  readonly statuses = new Set<number | undefined>();
  readonly #running: Promise<void>;
  #isStopping = false;

  constructor(instances: readonly Instance[], cookie: string) {
    this.#running = this.#run(instances, cookie);
  }

  async #run(instances: readonly Instance[], cookie: string): Promise<void> {
    for (let attempt = 0; instances.length > 0; attempt++) {
      const id = `order-${this.accepted.length}`;
      const by = instances[attempt % instances.length]!;
      const answer = await send(`${by.address}/orders/${id}`, 'PUT', { item: 'tea' }, cookie).catch(
        () => undefined,
      );
      await answer?.arrayBuffer().catch(() => undefined);
      const status = answer?.status;
      this.statuses.add(status);
      if (status === 202) this.accepted.push({ id, by });
      if (status === 202 && this.#isStopping) return;
      await delay(ORDER_EVERY_MS);
    }
  }

  async untilServedBy(instance: Instance): Promise<void> {
    await waitFor(`an order at ${instance.address}`, TIMEOUT_MS, () =>
      this.accepted.find(({ by }) => by === instance),
    );
  }

  stop(): Promise<void> {
    this.#isStopping = true;
    return this.#running;
  }
}

test('the bank example completes its transfers', async () => {
  install('bank');
  const program = await runNode([...TSX, 'main.ts'], { directory });
  expect([await end(program), program.output()]).toEqual([
    0,
    'ada@example.com: 7500\nbob@example.com: 12500\n100 notices\n',
  ]);
});

test('the service starts with its defaults, and stops although a request is unfinished', async () => {
  install('service');
  const { address, program } = await startInstance({});
  const socket = createConnection(Number(new URL(address).port), '127.0.0.1').on('error', () => undefined);
  socket.write(
    'POST /login HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n',
  );
  expect((await send(`${address}/login`, 'POST', { user: 'ada' })).status).toBe(200);
  program.kill('SIGTERM');
  expect(await end(program), program.output()).toBe(0);
  socket.destroy();
});

test.each(['service', 'bank'])('the %s compiles, and its tests pass', async (example) => {
  install(example);
  const compiler = await runNode([join(ROOT, 'node_modules/typescript-native/bin/tsc'), '--singleThreaded'], {
    directory,
  });
  expect([await end(compiler), compiler.output()]).toEqual([0, '']);
  const program = await runNode([...TSX, '--test-reporter=tap', 'test.ts'], { directory });
  const passed = `# pass ${example === 'bank' ? 4 : 3}`;
  expect([await end(program), program.output()]).toEqual([0, expect.stringContaining(passed)]);
});

// `embedded-lifecycle.test.ts` and `test/node/membership/leave.test.ts` prove each of these steps alone.
campaignTest(
  'every order is shipped once while instances are deployed, added and killed',
  async ({ onTestFinished }) => {
    install('service');
    const basePort = await freeBasePort([0, 1, 2, 3]);
    const QUOIN_JOIN = [0, 1, 2].map((index) => `127.0.0.1:${basePort + index}`).join();
    const startHolder = (index: number): Promise<Instance> =>
      startInstance({
        QUOIN_JOIN,
        QUOIN_ID: `n${index + 1}`,
        QUOIN_PORT: String(basePort + index),
        DASHBOARD_PORT: String(index === 0 ? basePort + 3 : 0),
      });
    const instances = await Promise.all([0, 1, 2].map(startHolder));
    // Without instances the customer stops, also after a failure.
    onTestFinished(() => void instances.splice(0));
    const read = async <Answer>(url: string, cookie?: string): Promise<Answer> =>
      (await (await send(url, 'GET', undefined, cookie)).json()) as Answer;
    const listMembers = async (): Promise<string[]> => {
      const { nodes } = await read<{ nodes: { id: string }[] }>(`http://127.0.0.1:${basePort + 3}/v1/nodes`);
      return nodes.map(({ id }) => id);
    };
    const cookie = await waitFor('a login', TIMEOUT_MS, async () => {
      const answer = await send(`${instances[0]!.address}/login`, 'POST', { user: 'ada' });
      if (!answer.ok) throw new Error(await answer.text());
      return answer.headers.get('set-cookie')?.split(';')[0];
    });
    const customer = new Customer(instances, cookie);

    const deploy = async (index: number): Promise<void> => {
      const { program } = instances[index]!;
      program.kill('SIGTERM');
      expect(await end(program), program.output()).toBe(0);
      const next = await startHolder(index);
      instances[index] = next;
      await customer.untilServedBy(next);
    };
    await deploy(0);
    await deploy(1);

    const added = await Promise.all([startInstance({ QUOIN_JOIN }), startInstance({ QUOIN_JOIN })]);
    instances.push(...added);
    for (const instance of added) await customer.untilServedBy(instance);
    const poll = { timeout: TIMEOUT_MS, interval: POLL_MS };
    await expect.poll(listMembers, poll).toHaveLength(5);
    for (const { program } of added) program.kill('SIGKILL');
    instances.length = 3;

    // Had the two been voters, their loss and this restart would cost a majority.
    await deploy(2);
    await expect.poll(listMembers, poll).toEqual(['n1', 'n2', 'n3']);
    await customer.stop();

    const shipped = customer.accepted.length;
    for (const { address } of instances)
      await expect.poll(() => read(`${address}/status`), poll).toEqual({ open: 0, shipped });
    const parcels = new Set<number>();
    for (const { id } of customer.accepted) {
      const { parcel } = await waitFor(`order ${id}`, TIMEOUT_MS, async () => {
        const order = await read<{ parcel?: number }>(`${instances[1]!.address}/orders/${id}`, cookie);
        return order.parcel === undefined ? undefined : { parcel: order.parcel };
      });
      parcels.add(parcel);
    }
    expect(parcels.size).toBe(shipped);
    expect(customer.statuses).not.toContain(401);
  },
);
