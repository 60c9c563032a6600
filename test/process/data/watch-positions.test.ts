/** Positions inside a commit over HTTP, gRPC and the command line, in a bucket that is spread over all groups. */
import type { ClientReadableStream } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import type { WatchReply } from '../../../src/api/grpc/messages.js';
import { clientOf } from '../../api/grpc/grpc-fixture.js';
import { connect } from '../../support/processes/applications.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import type { QuoinCluster } from '../../support/processes/local-cluster.js';
import { beforeAllWithCluster } from '../../support/processes/shared-cluster.js';

interface SeenChange {
  readonly type?: unknown;
  readonly key: string;
  readonly position: string;
  readonly endsCommit: boolean;
}

type Watch = (prefix: string, after: string, count: number) => AsyncIterable<SeenChange>;

let cluster: QuoinCluster;

beforeAllWithCluster((shared) => {
  cluster = shared;
});

const toUrl = (query: string): string => `http://${cluster.node('n2').http}/v1/watch/raft?${query}`;

async function poll(query: string) {
  return (await (await fetch(toUrl(`${query}&wait=10s`))).json()) as {
    changes: SeenChange[];
    position: string;
  };
}

const WATCHES: Readonly<Record<string, Watch>> = {
  async *polls(prefix, after) {
    for (let position = after; ;) {
      const page = await poll(`prefix=${prefix}&after=${position}`);
      yield* page.changes;
      position = page.position;
    }
  },
  async *events(prefix, after) {
    const { body } = await fetch(toUrl(`prefix=${prefix}&after=${after}`));
    let text = '';
    for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
      const lines = (text + chunk).split('\n');
      text = lines.pop()!;
      for (const line of lines) if (line.startsWith('data: ')) yield JSON.parse(line.slice(6)) as SeenChange;
    }
  },
  async *grpc(prefix, after) {
    const kv = clientOf('quoin.v1.KV', cluster.node('n3').grpc);
    const watch = kv.Watch as (request: object) => ClientReadableStream<Partial<WatchReply>>;
    const call = watch.call(kv, { bucket: 'raft', prefix: Buffer.from(prefix), after }).on('error', () => {});
    try {
      for await (const { changes = [] } of call as AsyncIterable<Partial<WatchReply>>)
        for (const { key, position, endsCommit } of changes)
          yield { key: Buffer.from(key).toString(), position, endsCommit: endsCommit === true };
    } finally {
      call.cancel();
      kv.close();
    }
  },
  async *command(prefix, after, count) {
    const words = ['watch', prefix, '--bucket', 'raft', '--json', '--after', after, '--limit', String(count)];
    const command = new QuoinProcess([...words, '--url', `redis://${cluster.node('n1').resp}`]);
    onTestFinished(() => command.signal('SIGKILL'));
    await expect.poll(() => command.stdout.split('\n').length, { timeout: TIMEOUT_MS }).toBe(count + 1);
    for (const line of command.stdout.trim().split('\n')) yield JSON.parse(line) as SeenChange;
  },
};

async function take(watch: Watch, prefix: string, after: string, count: number): Promise<SeenChange[]> {
  const taken: SeenChange[] = [];
  for await (const change of watch(prefix, after, count)) if (taken.push(change) === count) break;
  return taken;
}

/** Writes commits of three keys, each with its own tag. */
async function writeCommits(prefix: string, tags: string): Promise<void> {
  const client = connect({ nodes: [`redis://${cluster.node('n1').resp}`], timeoutMs: TIMEOUT_MS });
  onTestFinished(() => client.close());
  for (const tag of tags)
    await client
      .bucket('raft')
      .transaction((tx) => [1, 2, 3].map((at) => tx.set(`${prefix}{${tag}}${at}`, '')));
}

test.each(Object.keys(WATCHES))(
  '%s: the rest of a commit comes first, and then each other change once',
  async (name) => {
    const watch = WATCHES[name]!;
    const { position: start } = await poll(`prefix=${name}`);
    // These tags are in three different thirds of the slots.
    await writeCommits(name, 'abc');
    const all = await take(watch, name, start, 9);
    expect(all.map(({ endsCommit }) => Number(endsCommit)).join('')).toBe('001001001');
    for (const at of [0, 3]) {
      const keys = (await take(watch, name, all[at]!.position, 8 - at)).map(({ key }) => key);
      const expected = all.slice(at + 1).map(({ key }) => key);
      expect([keys.slice(0, 2), keys.toSorted()]).toEqual([expected.slice(0, 2), expected.toSorted()]);
    }
  },
);

test('a poll inside a commit that its prefix does not show begins with a reset', async () => {
  const { position: start } = await poll('prefix=shown');
  await writeCommits('shown', 'a');
  const [first] = await take(WATCHES.polls!, 'shown', start, 1);
  expect(await take(WATCHES.polls!, 'other', first!.position, 1)).toMatchObject([{ type: 'reset' }]);
});

/** Opens a watch with the limits that a gRPC client has by default. */
function openReplies(prefix: string, after: string): () => Promise<Partial<WatchReply>> {
  const kv = clientOf('quoin.v1.KV', cluster.node('n3').grpc, undefined, {
    'grpc.max_receive_message_length': 4 * 1024 * 1024,
  });
  const watch = kv.Watch as (request: object) => ClientReadableStream<Partial<WatchReply>>;
  const call = watch.call(kv, { bucket: 'raft', prefix: Buffer.from(prefix), after }).on('error', () => {});
  onTestFinished(() => {
    call.cancel();
    kv.close();
  });
  const replies = call[Symbol.asyncIterator]();
  return async () => (await replies.next()).value as Partial<WatchReply>;
}

test('the first gRPC reply of a watch that resumes inside a commit has no changes', async () => {
  const { position: start } = await poll('prefix=confirmed');
  await writeCommits('confirmed', 'a');
  const { position } = (await take(WATCHES.polls!, 'confirmed', start, 1))[0]!;
  const { changes = [], position: confirmed } = await openReplies('confirmed', position)();
  expect([changes, confirmed]).toEqual([[], position]);
});

test.each([
  [2000, false],
  [4000, true],
])('a gRPC reply with %i changes of a kilobyte fits the default limit of clients', async (count, resets) => {
  const prefix = `many${count}`;
  const nextReply = openReplies(prefix, '');
  await nextReply();
  const client = connect({ nodes: [`redis://${cluster.node('n1').resp}`], timeoutMs: TIMEOUT_MS });
  onTestFinished(() => client.close());
  await client.bucket('raft').transaction((tx) => {
    for (let at = 0; at < count; at++) tx.set(`${prefix}{a}${at}`, Buffer.alloc(1000));
  });
  const { changes = [], position } = await nextReply();
  expect(changes).toHaveLength(count);
  expect(changes[0]!.position === '0').toBe(resets);
  expect(changes.at(-1)).toMatchObject({ position, endsCommit: true });
});
