/**
 * Bytes are changed in the files of all three nodes, half of them while the nodes run and clients work, but no record on all
 * nodes; a campaign also empties one directory. No answer is wrong, no write is lost, and the only intervention is to restart
 * processes that have ended.
 *
 * `QUOIN_DAMAGES`: least number of changed bytes (`npm run campaign`).
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { SeededRandom } from '../../../sim/env/random.js';
import { storedTables } from '../../engine/support/lmdb.js';
import { damageFiles } from '../../support/damaged-files.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import {
  type Fleet,
  TIMEOUT_MS as ONE_START_MS,
  type QuoinProcess,
  SLOW_ELECTIONS,
  withFleet,
} from '../../support/processes/fleet.js';

const DAMAGES = Number(process.env.QUOIN_DAMAGES ?? 1);
const TIMEOUT_MS = 900_000 + 1000 * DAMAGES;
const BUCKETS = [
  { name: 'default', replication: 'raft', engine: 'lmdb', keys: 'spread' },
  { name: 'memory', replication: 'raft', engine: 'memory', keys: 'spread' },
  { name: 'eventual', replication: 'quorum', engine: 'lmdb', n: 3, r: 2, w: 2 },
  { name: 'led', replication: 'primary', engine: 'lmdb', acks: 1, keys: 'spread' },
  { name: 'shared', replication: 'mencius', engine: 'lmdb', keys: 'spread' },
];
const LMDB_BUCKETS = BUCKETS.filter(({ engine }) => engine === 'lmdb').length;
/** It is well below the timeout of the test, which would not say what has hung. */
const DEADLINE_MS = 1.5 * ONE_START_MS;
/** It outlasts the node's own deadline, so that retries do not pile up at a slow node. */
const REQUEST_TIMEOUT_MS = 30_000;
const RETRY_MS = 300;
/** The number of keys in each bucket. */
const KEYS = 36;
const CLIENTS = 8;
/** The bytes damaged at a time in each table of each node. */
const BYTES_EACH = Math.max(12, Math.ceil(DAMAGES / 250));
/** Files that a node rebuilds without a mirror. */
const SMALL_FILES = ['node.json', 'log.json', 'log.end', 'cluster.json'];

interface Key {
  readonly bucket: string;
  readonly name: string;
  value: string;
  /** Values being written, and those of attempts without a response, which may still take effect. */
  readonly indeterminate: Set<string>;
}

class Clients {
  readonly keys = BUCKETS.flatMap(({ name: bucket }) =>
    Array.from(
      { length: KEYS },
      (_, i): Key => ({ bucket, name: `key${i}`, value: '', indeterminate: new Set() }),
    ),
  );
  readonly #fleet: Fleet;
  #round = 0;
  answers = 0;
  unanswered = 0;

  constructor(fleet: Fleet) {
    this.#fleet = fleet;
  }

  async #ask({ bucket, name }: Key, body?: string): Promise<string | null> {
    const id = `n${1 + (this.answers % 3)}`;
    return await waitFor(
      `an answer on ${name} of ${bucket}`,
      DEADLINE_MS,
      async () => {
        const answer = await fetch(`http://${this.#fleet.node(id).http}/v1/kv/${bucket}/${name}`, {
          signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
          ...(body === undefined ? {} : { method: 'PUT', body }),
        }).catch(() => undefined);
        const text = await answer?.text().catch(() => undefined);
        if (answer?.status === 404) return { text: null };
        if (answer?.ok !== true || text === undefined) {
          this.unanswered++;
          throw new Error(`${id} answers ${answer?.status ?? 'nothing'}: ${text}`);
        }
        return { text };
      },
      RETRY_MS,
    ).then(({ text }) => text);
  }

  async #each(work: (key: Key, i: number) => Promise<void>): Promise<void> {
    let next = 0;
    await Promise.all(
      Array.from({ length: CLIENTS }, async () => {
        while (next < this.keys.length) {
          const i = next++;
          await work(this.keys[i]!, i);
          this.answers++;
        }
      }),
    );
  }

  /** Every key, or each `nth` one. */
  async write(nth = 1): Promise<void> {
    const round = this.#round++;
    await this.#each(async (key, i) => {
      if (i % nth !== round % nth) return;
      const value = `${round} ${i} ${'v'.repeat(i * 4)}`;
      const before = this.unanswered;
      key.indeterminate.add(value);
      await this.#ask(key, value);
      key.value = value;
      if (this.unanswered === before) key.indeterminate.delete(value);
    });
  }

  async read(): Promise<void> {
    await this.#each(async (key) => {
      const before = [key.value, ...key.indeterminate];
      const found = await this.#ask(key);
      const right = new Set([...before, key.value, ...key.indeterminate]);
      if (found === null || !right.has(found))
        expect.fail(`${key.bucket}/${key.name} is ${found?.slice(0, 20)}, not ${key.value.slice(0, 20)}`);
    });
  }
}

function damageSmallFile(fleet: Fleet, node: number, random: SeededRandom): void {
  const path = join(fleet.nodes[node]!.dataDirectory, random.pick(SMALL_FILES));
  const bytes = readFileSync(path);
  bytes[random.integer(bytes.length)]! ^= 1 + random.integer(255);
  writeFileSync(path, bytes);
}

/** Unlike the fleet's own, this one goes on when a process has ended. */
async function untilReady(fleet: Fleet): Promise<void> {
  for (const { id, http } of fleet.nodes)
    await waitFor(
      `node ${id} to serve`,
      DEADLINE_MS,
      async () => {
        const answer = await fetch(`http://${http}/readyz`, {
          signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
        });
        const reasons = await answer.text();
        if (answer.status !== 200) throw new Error(reasons);
        return true;
      },
      RETRY_MS,
    );
}

test(
  'corrupted bytes in the files of all nodes cause no wrong reply and no lost write',
  async () => {
    const sections = { storage: { checkpointInterval: '1s' }, buckets: BUCKETS };
    await withFleet({ cluster: SLOW_ELECTIONS, sections }, async (fleet) => {
      const random = new SeededRandom(process.env.QUOIN_SEED ?? 'damage');
      const clients = new Clients(fleet);
      const ids = fleet.nodes.map(({ id }) => id);
      let changed = 0;
      let started = 0;
      let crashes = 0;
      let smallFiles = 0;
      const damage = (node: number): void => {
        changed += damageFiles(fleet.nodes[node]!.dataDirectory, node, random, BYTES_EACH);
      };
      /** Nodes that the test stops. They stay down even if they crash while they stop. */
      const stopped = new Set<string>();
      const stop = async (id: string, signal: NodeJS.Signals): Promise<void> => {
        stopped.add(id);
        fleet.process(id).signal(signal);
        await fleet.process(id).end();
      };
      const start = (id: string): void => {
        stopped.delete(id);
        started++;
        const process = fleet.startNode(id);
        restartAfterCrash(id, process);
      };
      // Restarts the node as a service manager does. LMDB may end the process when it reads a damaged page.
      const restartAfterCrash = (id: string, process: QuoinProcess): void => {
        void process.exited.then(({ code, signal }) => {
          if (code === 0 || signal === 'SIGKILL') return;
          crashes++;
          if (!stopped.has(id)) start(id);
        });
      };
      for (const id of ids) restartAfterCrash(id, fleet.process(id));
      await clients.write();
      // The tables exist once a checkpoint has written them.
      for (const { dataDirectory } of fleet.nodes)
        await waitFor(
          'a checkpoint',
          DEADLINE_MS,
          () => storedTables(join(dataDirectory, 'store')).length >= LMDB_BUCKETS || undefined,
          RETRY_MS,
        );
      while (changed < DAMAGES) {
        for (const [node, id] of ids.entries()) {
          await fleet.process(id).pause();
          damage(node);
          fleet.process(id).signal('SIGCONT');
        }
        await Promise.all([clients.write(3), clients.read()]);
        await untilReady(fleet);
        await Promise.all(ids.map((id) => stop(id, 'SIGTERM')));
        for (const node of ids.keys()) damage(node);
        damageSmallFile(fleet, smallFiles++ % 3, random);
        for (const id of ids) start(id);
        await untilReady(fleet);
        await clients.read();
      }
      // `test/recovery/lost-disks.virtual.test.ts` proves the rest in virtual time.
      if (!IS_CAMPAIGN) return;
      await stop('n2', 'SIGKILL');
      const { dataDirectory } = fleet.node('n2');
      for (const name of readdirSync(dataDirectory)) rmSync(join(dataDirectory, name), { recursive: true });
      start('n2');
      await clients.write(3);
      await untilReady(fleet);
      await clients.read();
      process.stderr.write(
        `${changed} bytes changed, ${smallFiles} of small files, ${started} starts, ${crashes} crashes, ${clients.answers} right answers\n`,
      );
    });
  },
  TIMEOUT_MS,
);
