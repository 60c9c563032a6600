/** The commands that use a list, a sorted set, or a stream with a consumer group as a queue. */
import { isArrayReply, MapReply, type Reply } from '../../src/store/reply.js';
import { type SimulatedClient, textOf } from '../client.js';

/** The name of a command, and its arguments. */
export type Words = readonly [string, ...string[]];

export interface QueueKind {
  readonly key: string;
  /** A command that must run once before elements can be taken. */
  readonly creation?: Words;
  put(element: string, number: number): Words;
  /** Returns the command that blocks until it takes one element. A timeout of 0 means no limit. */
  take(timeoutMs: number, consumer: string): Words;
  /** Extracts the element from a non-nil reply to `take`. */
  elementIn(reply: Reply): string;
  /** Reads the remaining elements. `done` gets undefined if there was no reply. */
  readRest(client: SimulatedClient, done: (elements: readonly string[] | undefined) => void): void;
}

export function itemsOf(reply: Reply): readonly Reply[] {
  if (reply instanceof MapReply) return reply.entries.flat();
  return isArrayReply(reply) ? reply : [];
}

/** The item at this path of indexes. */
function at(reply: Reply, ...path: readonly number[]): Reply {
  return path.reduce<Reply>((items, index) => itemsOf(items)[index] ?? null, reply);
}

export const wordOf = (reply: Reply): string => textOf(reply) ?? '';

function readAll(command: string, key: string): QueueKind['readRest'] {
  return (client, done) =>
    client.read(command, [key, '0', '-1'], (answer) =>
      done(answer.kind === 'reply' ? itemsOf(answer.reply).map(wordOf) : undefined),
    );
}

function list(key: string): QueueKind {
  return {
    key,
    put: (element) => ['rpush', key, element],
    take: (timeoutMs) => ['blpop', key, String(timeoutMs / 1000)],
    elementIn: (reply) => wordOf(at(reply, 1)),
    readRest: readAll('lrange', key),
  };
}

function sortedSet(key: string): QueueKind {
  return {
    key,
    put: (element, number) => ['zadd', key, String(number % 7), element],
    take: (timeoutMs) => ['bzpopmin', key, String(timeoutMs / 1000)],
    elementIn: (reply) => wordOf(at(reply, 1)),
    readRest: readAll('zrange', key),
  };
}

function stream(key: string): QueueKind {
  return {
    key,
    creation: ['xgroup', 'CREATE', key, 'workers', '0', 'MKSTREAM'],
    put: (element) => ['xadd', key, '*', 'element', element],
    take: (timeoutMs, consumer) => [
      'xreadgroup',
      ...['GROUP', 'workers', consumer, 'COUNT', '1', 'BLOCK', String(timeoutMs), 'STREAMS', key, '>'],
    ],
    elementIn: (reply) => wordOf(at(reply, 1, 0, 1, 1)),
    readRest(client, done) {
      client.read('xinfo', ['GROUPS', key], (groups) => {
        if (groups.kind !== 'reply') return done(groups.reply?.code === 'WRONG_ARGUMENTS' ? [] : undefined);
        // The last delivered id follows the name, the consumers and the pending entries.
        const deliveredId = textOf(at(groups.reply, 0, 7)) ?? '0-0';
        client.read('xrange', [key, `(${deliveredId}`, '+'], (entries) =>
          done(
            entries.kind === 'reply'
              ? itemsOf(entries.reply).map((entry) => wordOf(at(entry, 1, 1)))
              : undefined,
          ),
        );
      });
    },
  };
}

export const QUEUE_KINDS: readonly QueueKind[] = [
  list('queue-list'),
  sortedSet('queue-sorted'),
  stream('queue-stream'),
];
