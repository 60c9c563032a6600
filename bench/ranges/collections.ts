/** The collections that the part `ranges` reads: one kind for each type, with the commands that fill, read and change it. */
import { setTimeout as delay } from 'node:timers/promises';
import { RespClient } from '../../src/client/transport/resp-client.js';
import { type DataType, formatNumber, sendInBatches, VALUE } from '../support/elements.js';
import { callOnce } from '../support/redis-cli.js';

/** With 64 bytes each, they are too many for an inline collection. */
export const ELEMENTS = 100;
export const ELEMENT_BYTES = VALUE.length;
export const WRITES_PER_SECOND = 1000;
const WRITES_PER_PIPELINE = 20;
const COLLECTIONS_PER_BATCH = 10;
const REPLY_TIMEOUT_MS = 60_000;

export interface CollectionKind {
  readonly type: DataType;
  /** The command that reads all elements, and its arguments after the key. */
  readonly command: string;
  readonly args: readonly string[];
  /** The length of its reply. */
  readonly replyLength: number;
  fill(key: string): string[][];
  /** Returns commands that change one element. All elements keep the same size. */
  change(key: string, element: number): string[][];
}

const NUMBERS = Array.from({ length: ELEMENTS }, (_, number) => formatNumber(number));
const MEMBERS = NUMBERS.map((number) => number.padEnd(ELEMENT_BYTES, 'x'));

/** The ids of stream entries ascend, and all have the same length. */
let lastEntryMs = 10 ** 12;
const createEntryId = (): string => `${++lastEntryMs}-0`;

export const COLLECTION_KINDS: readonly CollectionKind[] = [
  {
    type: 'list',
    command: 'LRANGE',
    args: ['0', '-1'],
    replyLength: ELEMENTS,
    fill: (key) => [['RPUSH', key, ...MEMBERS]],
    change: (key) => [['LMOVE', key, key, 'LEFT', 'RIGHT']],
  },
  {
    type: 'hash',
    command: 'HGETALL',
    args: [],
    replyLength: 2 * ELEMENTS,
    fill: (key) => [['HSET', key, ...NUMBERS.flatMap((field) => [field, VALUE])]],
    change: (key, element) => [
      ['HSET', key, NUMBERS[element]!, String(Math.random()).padEnd(ELEMENT_BYTES, 'x')],
    ],
  },
  {
    type: 'sorted set',
    command: 'ZRANGE',
    args: ['0', '-1'],
    replyLength: ELEMENTS,
    fill: (key) => [['ZADD', key, ...MEMBERS.flatMap((member, score) => [String(score), member])]],
    change: (key, element) => [['ZINCRBY', key, '7', MEMBERS[element]!]],
  },
  {
    type: 'set',
    command: 'SMEMBERS',
    args: [],
    replyLength: ELEMENTS,
    fill: (key) => [['SADD', key, ...MEMBERS]],
    change: (key, element) => ['SREM', 'SADD'].map((command) => [command, key, MEMBERS[element]!]),
  },
  {
    type: 'stream',
    command: 'XRANGE',
    args: ['-', '+'],
    replyLength: ELEMENTS,
    fill: (key) => MEMBERS.map((value) => ['XADD', key, createEntryId(), 'f', value]),
    change: (key) => [['XADD', key, 'MAXLEN', String(ELEMENTS), createEntryId(), 'f', VALUE]],
  },
];

/** Collections of one kind, whose keys are numbered from zero. */
export interface Collections {
  readonly kind: CollectionKind;
  readonly prefix: string;
  readonly count: number;
}

const formatCollectionKey = ({ kind, prefix }: Collections, number: number): string =>
  `${prefix}:${kind.command}:${formatNumber(number)}`;

export const listCollectionKeys = (collections: Collections): string[] =>
  Array.from({ length: collections.count }, (_, number) => formatCollectionKey(collections, number));

export function fillCollections(port: number, collections: Collections): Promise<void> {
  return sendInBatches(port, { count: collections.count, batchSize: COLLECTIONS_PER_BATCH }, (number) =>
    collections.kind.fill(formatCollectionKey(collections, number)),
  );
}

export function readCollections(port: number, collections: Collections): Promise<void> {
  const { command, args } = collections.kind;
  return sendInBatches(port, { count: collections.count, batchSize: COLLECTIONS_PER_BATCH }, (number) => [
    [command, formatCollectionKey(collections, number), ...args],
  ]);
}

/** Rejects unless the last collection is whole. The load only checks that the elements of all replies have the same size. */
export async function checkCollections(port: number, collections: Collections): Promise<void> {
  const { command, args, replyLength } = collections.kind;
  const key = formatCollectionKey(collections, collections.count - 1);
  const reply = await callOnce(port, command, key, ...args);
  if (!Array.isArray(reply) || reply.length !== replyLength)
    throw new Error(`${command} ${key} does not reply with ${ELEMENTS} elements`);
}

/** Changes random collections at a fixed rate for as long as `work` takes. */
export async function withChanges<T>(
  port: number,
  collections: Collections,
  work: () => Promise<T>,
): Promise<T> {
  const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: REPLY_TIMEOUT_MS });
  const pick = (count: number): number => Math.floor(Math.random() * count);
  const buildChange = (): string[][] =>
    collections.kind.change(formatCollectionKey(collections, pick(collections.count)), pick(ELEMENTS));
  const done = new AbortController();
  const change = async (): Promise<void> => {
    // The next pipeline does not wait for the replies, so a slow server gets as many writes as a fast one.
    const pipelines: Promise<unknown>[] = [];
    for (let dueMs = performance.now(); !done.signal.aborted;) {
      const commands = Array.from({ length: WRITES_PER_PIPELINE }, buildChange).flat();
      const replies = Promise.all(commands.map((args) => client.command(...args)));
      replies.catch(() => done.abort());
      pipelines.push(replies);
      dueMs += (1000 * WRITES_PER_PIPELINE) / WRITES_PER_SECOND;
      await delay(Math.max(0, dueMs - performance.now()));
    }
    await Promise.all(pipelines);
  };
  const [result] = await Promise.all([work().finally(() => done.abort()), change()]).finally(() =>
    client.close(),
  );
  return result;
}
