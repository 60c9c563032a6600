/**
 * Pins the bytes of eventual buckets that the replica writes (docs/internals/formats/quorum.md): queries, news of retention, entries of the
 * journal. What this version writes is byte for byte the golden files, and they can be read. Each line of a file is one message
 * or entry: hex bytes, then a remark after '#'.
 */

import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { ByteWriter, DecodeError } from '../../../src/base/encoding/bytes.js';
import { decode, encode } from '../../../src/base/encoding/codec.js';
import { ErrorReply, type Reply } from '../../../src/keyspace/reply.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { hintChange } from '../../../src/protocol/hints/codec.js';
import type { HintChange } from '../../../src/protocol/hints/types.js';
import { MutationEncoder } from '../../../src/protocol/quorum/codec.js';
import { DELETED_MS } from '../../../src/protocol/quorum/types.js';
import { Journal } from '../../../src/replication/quorum/journal.js';
import { RemoteQueries } from '../../../src/replication/quorum/remote-queries.js';
import { renewal } from '../../../src/replication/quorum/replica-transition.js';
import {
  decodeRetentionNotifications,
  encodeRemoval,
  encodeUse,
} from '../../../src/replication/quorum/retention-codec.js';
import { decodeRemovals, encodeRemovals } from '../../../src/store/eventual/metadata-codec.js';
import { openLog } from '../../../src/wal/write-ahead-log.js';
import { manualEnv } from '../../support/fakes/manual-env.js';
import { bytes, command, plain, type Word } from '../../support/nodes/test-machine.js';

function goldenLines(name: string): Buffer[] {
  const text = readFileSync(new URL(`./golden/${name}`, import.meta.url), 'utf8');
  const lines = text.split('\n').map((line) => line.replace(/#.*/, '').replaceAll(' ', ''));
  return lines.filter((line) => line !== '').map((line) => Buffer.from(line, 'hex'));
}

const hexOf = (messages: readonly Buffer[]): string[] => messages.map((message) => message.toString('hex'));

const KEY = Buffer.from('ada');
const VERSION = 0x1a1b2c3d4e5f6;

describe('the golden file of queries', () => {
  const golden = goldenLines('queries-1.hex');
  const REQUESTS: readonly (readonly Word[])[] = [['DBSIZE'], ['KEYS', 'a*'], ['SCAN', '0', 'COUNT', '300']];
  const REPLIES: readonly Reply[] = [
    300,
    [KEY, Buffer.from([0xff])],
    ErrorReply.of('NOT_SUPPORTED', 'the node asked does not know the command'),
  ];
  const FIRST_ID = 300;

  /** A node whose messages are recorded, and whose first request id is `FIRST_ID`. */
  function fixture() {
    const env = manualEnv('queries');
    const sent: { readonly kind: number; readonly body: Buffer }[] = [];
    const served: unknown[] = [];
    const writer = new ByteWriter();
    let open = 0;
    const queries = new RemoteQueries({
      env: { ...env, random: { ...env.random, integer: () => FIRST_ID } },
      timeoutMs: 1000,
      scheduleFlush: () => {},
      peers: {
        beginMessage: (_to, kind) => {
          writer.reset();
          open = kind;
          return writer;
        },
        endMessage: () => {
          sent.push({ kind: open, body: Buffer.from(writer.view()) });
          return true;
        },
        queuedBytes: () => 0,
        sendLarge: () => false,
      },
      serve: (_group, { bucketId, definition, args }) => {
        served.push([bucketId, definition.name, ...args.map(String)]);
        return REPLIES[served.length - 1]!;
      },
    });
    return { queries, sent, served };
  }

  function asked() {
    const made = fixture();
    const answers: unknown[] = [];
    for (const [name, ...args] of REQUESTS) {
      made.queries.send('n2', 3, {
        bucketId: 300,
        definition: command(String(name)),
        args: args.map(bytes),
        slotsDigest: undefined,
        onReply: (reply) => answers.push(reply === undefined ? 'none' : plain(reply)),
      });
    }
    return { ...made, answers };
  }

  test('matches the requests and replies of this version', () => {
    const asker = asked();
    const peer = fixture();
    for (const { body } of asker.sent) peer.queries.receive('n1', 3, body);
    const messages = [...asker.sent, ...peer.sent];
    expect(messages.map(({ kind }) => kind)).toEqual([
      ...REQUESTS.map(() => MESSAGE.query),
      ...REPLIES.map(() => MESSAGE.queryReply),
    ]);
    expect(hexOf(messages.map(({ body }) => body))).toEqual(hexOf(golden));
  });

  test('can be read', () => {
    const peer = fixture();
    for (const body of golden.slice(0, REQUESTS.length)) peer.queries.receive('n1', 3, body);
    expect(peer.served).toEqual([
      [300, 'dbsize'],
      [300, 'keys', 'a*'],
      [300, 'scan', '0', 'COUNT', '300'],
    ]);
    const asker = asked();
    for (const body of golden.slice(REQUESTS.length)) asker.queries.receiveReply('n2', body);
    expect(asker.answers).toEqual(REPLIES.map(plain));
  });
});

describe('the golden file of retention notifications', () => {
  const golden = goldenLines('retention-1.hex');

  test('is what this version writes', () => {
    const writer = new ByteWriter();
    const message = (write: () => void): Buffer => {
      writer.reset();
      write();
      return Buffer.from(writer.view());
    };
    const messages = [
      message(() => encodeRemoval(writer, 2, 'idle', KEY, VERSION)),
      message(() => encodeRemoval(writer, 300, 'evicted', Buffer.alloc(0), 1)),
      message(() => encodeRemoval(writer, 2, 'no-room', KEY, VERSION)),
      message(() => encodeUse(writer, 2, KEY, 255)),
      message(() => {
        encodeRemoval(writer, 2, 'idle', KEY, 1);
        encodeUse(writer, 300, KEY, 0);
      }),
    ];
    expect(hexOf(messages)).toEqual(hexOf(golden));
  });

  test('can be read', () => {
    const news: unknown[] = [];
    for (const body of golden)
      decodeRetentionNotifications(body, {
        removed: (bucketId, reason, key, version) => news.push([reason, bucketId, String(key), version]),
        used: (bucketId, key, frequency) => news.push(['used', bucketId, String(key), frequency]),
      });
    expect(news).toEqual([
      ['idle', 2, 'ada', VERSION],
      ['evicted', 300, '', 1],
      ['no-room', 2, 'ada', VERSION],
      ['used', 2, 'ada', 255],
      ['idle', 2, 'ada', 1],
      ['used', 300, 'ada', 0],
    ]);
  });
});

describe("the golden file of the journal's entries", () => {
  const golden = goldenLines('journal-1.hex');
  const GROUP = 0xffff;
  const CHANGE: HintChange = {
    kind: 'remove',
    target: 'n2',
    names: [{ bucketId: 300, version: VERSION, key: KEY }],
  };

  function batch(): Buffer {
    const encoder = new MutationEncoder();
    encoder.begin();
    encoder.add(2, KEY, Buffer.from('in'), VERSION, 0);
    encoder.add(300, KEY, Buffer.alloc(0), VERSION, DELETED_MS);
    return Buffer.from(encoder.take().bytes);
  }

  const change = (): Buffer => encode(hintChange, CHANGE);

  const REMOVALS = new Map([
    [
      2,
      [
        [7, VERSION],
        [300, VERSION + 1],
      ] as const,
    ],
  ]);

  type Log = ReturnType<typeof openLog>;

  function fixture() {
    const env = manualEnv('journal');
    const open = (): Log => openLog(env.disk, env.clock, '/log', { syncStrategy: 'blocking' });
    const log = open();
    const restarted = (): Log => {
      log.commit(() => {});
      env.clock.run();
      void log.close();
      return open();
    };
    return { log, restarted };
  }

  const journalOf = (log: Log): Journal =>
    new Journal({
      log,
      note: () => undefined,
      encodeMetadata: () => Buffer.alloc(0),
      restoreMetadata: () => {},
      waitingBytes: () => 0,
    });

  test('is what this version writes', () => {
    const { log, restarted } = fixture();
    const journal = journalOf(log);
    journal.appendMutations(batch());
    journal.appendHints(change());
    journal.appendRemovals(encodeRemovals(REMOVALS));
    const entries = restarted().group(GROUP).entries(1, 4, 1024);
    expect(hexOf(entries.map(({ payload }) => payload))).toEqual(hexOf(golden));
    expect(entries.map(({ term }) => term)).toEqual([1, 1, 1]);
  });

  test('can be read', () => {
    const { log, restarted } = fixture();
    log.append(
      GROUP,
      golden.map((payload, position) => ({ index: position + 1, term: 1, payload })),
    );
    const found: unknown[] = [];
    journalOf(restarted()).replay({
      mutations: (payload) => found.push(payload.toString('hex')),
      hints: (payload) => found.push(decode(hintChange, payload)),
      removals: (payload) => found.push(decodeRemovals(payload)),
      renewal: (payload) => found.push(decode(renewal, payload)),
    });
    expect(found).toEqual([batch().toString('hex'), CHANGE, REMOVALS]);
  });
});

test('the journal entry for the slots of a new replica keeps its byte format, and is validated', () => {
  const slots = [
    {
      bucketId: 2,
      ranges: [
        [0, 5],
        [300, 16383],
      ] as const,
    },
    { bucketId: 300, ranges: [[7, 7]] as const },
  ];
  const encoded = encode(renewal, { since: 9, slots });
  expect(encoded.toString('hex')).toBe('0902020005ac02ff7fac02010707');
  expect(decode(renewal, encoded)).toEqual({ since: 9, slots });
  expect(() => decode(renewal, Buffer.from('0902010080800100', 'hex'))).toThrow(DecodeError);
});
