/** Real nodes whose wall clocks are set back by a minute while they run: keys keep their TTLs, and writes continue. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { Fleet, portOf, SLOW_ELECTIONS } from '../../support/processes/fleet.js';
import { RespClient, RespError, type RespValue } from '../../support/resp-client.js';

const MODULE = fileURLToPath(new URL('../../support/processes/wrong-clock.cjs', import.meta.url));
const BACK_MS = 60_000;
/** Far less than the clocks were set back by. */
const SOON_MS = 20_000;
/** Nodes that have just started on a busy machine still correct their common time by the delays of their messages. */
const CORRECTION_MS = 2000;
const TTL_MS = 3000;
const BUCKETS = [
  { name: 'default', replication: 'raft', engine: 'lmdb' },
  { name: 'eventual', replication: 'quorum', engine: 'memory' },
];

class ClockFleet {
  readonly fleet: Fleet;
  readonly #clockPath: string;

  constructor(fleet: Fleet) {
    this.fleet = fleet;
    this.#clockPath = join(fleet.directory, 'clock');
    this.setClocks(0);
  }

  setClocks(aheadMs: number): void {
    writeFileSync(this.#clockPath, String(aheadMs));
  }

  start(id: string): void {
    this.fleet.startNode(id, {
      wrapper: ['env', `NODE_OPTIONS=--require=${MODULE}`, `QUOIN_TEST_CLOCK=${this.#clockPath}`],
    });
  }

  async connect(id: string, bucket: string): Promise<RespClient> {
    const client = await RespClient.open(portOf(this.fleet.node(id).resp));
    await client.call('SELECT', bucket);
    return client;
  }
}

async function wallMs(client: RespClient): Promise<number> {
  const [seconds] = (await client.call('TIME')) as readonly RespValue[];
  return Number(textOf(seconds ?? null)) * 1000;
}

function textOf(reply: RespValue): string | null {
  return Buffer.isBuffer(reply) ? reply.toString() : null;
}

async function expectKeysToLive(client: RespClient, name: string): Promise<void> {
  const lock = `lock ${name}`;
  const calledMs = performance.now();
  expect(await client.call('SET', lock, 'me', 'PX', TTL_MS)).not.toBeInstanceOf(RespError);
  expect(Number(await client.call('PTTL', lock))).toBeLessThanOrEqual(TTL_MS + CORRECTION_MS);
  await waitFor(
    `${lock} to expire`,
    SOON_MS,
    async () => ((await client.call('GET', lock)) === null ? true : undefined),
    200,
  );
  expect(performance.now() - calledMs).toBeGreaterThanOrEqual(TTL_MS - CORRECTION_MS);

  const untilMs = (await wallMs(client)) + BACK_MS / 2;
  await client.call('SET', `until ${name}`, 'v', 'PXAT', untilMs);
  expect(textOf(await client.call('GET', `until ${name}`))).toBe('v');
  const expiresAtMs = Number(await client.call('PEXPIRETIME', `until ${name}`));
  expect(Math.abs(expiresAtMs - untilMs)).toBeLessThanOrEqual(CORRECTION_MS);
  expect(Number(await client.call('PTTL', `until ${name}`))).toBeLessThanOrEqual(BACK_MS / 2 + CORRECTION_MS);
}

test('keys expire in time and writes go on when all clocks are set back, also after a restart', async () => {
  // `test/node/clocks.test.ts` proves in virtual time that several nodes agree.
  const fleet = await Fleet.prepare({
    nodes: IS_CAMPAIGN ? 3 : 1,
    cluster: SLOW_ELECTIONS,
    sections: { buckets: BUCKETS },
  });
  try {
    const clocks = new ClockFleet(fleet);
    for (const { id } of fleet.nodes) clocks.start(id);
    await fleet.untilReady();
    const first = await clocks.connect('n1', 'eventual');
    await first.call('SET', 'old', 'v');
    clocks.setClocks(-BACK_MS);
    const limitMs = Date.now() - BACK_MS / 2;
    for (const { id } of fleet.nodes) {
      const client = await clocks.connect(id, 'default');
      await waitFor(`the clock of ${id}`, SOON_MS, async () =>
        (await wallMs(client)) < limitMs ? true : undefined,
      );
    }
    const writeEverywhere = async (when: string): Promise<void> => {
      await Promise.all(
        fleet.nodes.flatMap(({ id }) =>
          BUCKETS.map(async ({ name }) => {
            const client = await clocks.connect(id, name);
            expect(await client.call('SET', 'old', id)).not.toBeInstanceOf(RespError);
            await expectKeysToLive(client, `${id} ${when}`);
          }),
        ),
      );
    };
    await writeEverywhere('after the step');
    await fleet.kill(...fleet.nodes.map(({ id }) => id));
    for (const { id } of fleet.nodes) clocks.start(id);
    await fleet.untilReady();
    await writeEverywhere('after the restart');
  } catch (error) {
    process.stderr.write(`the nodes' output:\n${fleet.output()}\n`);
    throw error;
  } finally {
    await fleet.stop();
  }
});
