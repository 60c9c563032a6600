/** The commands that use a list, a sorted set, or a stream with a consumer group as a queue. */
import { isArrayReply, MapReply, type Reply } from '../../src/keyspace/reply.js';
import { expectText, type SimulatedClient } from '../client.js';

/** The name of a command, and its arguments. */
export type Argv = readonly [string, ...string[]];

export interface QueueKind {
  readonly key: string;
  /** A command that must run once before elements can be taken. */
  readonly creation?: Argv;
  put(element: string, number: number): Argv;
  /** Returns the command that blocks until it takes one element. A timeout of 0 means no limit. */
  take(timeoutMs: number, consumer: string): Argv;
  /** Extracts the element from a non-nil reply to `take`. */
  parseElement(reply: Reply): string;
  /** Reads the remaining elements. `done` gets undefined if there was no reply. */
  readRest(client: SimulatedClient, done: (elements: readonly string[] | undefined) => void): void;
}

export function listItems(reply: Reply): readonly Reply[] {
  if (reply instanceof MapReply) return reply.entries.flat();
  return isArrayReply(reply) ? reply : [];
}

/** The item at this path of indexes. */
function at(reply: Reply, ...path: readonly number[]): Reply {
  return path.reduce<Reply>((items, index) => listItems(items)[index] ?? null, reply);
}

export const toText = (reply: Reply): string => expectText(reply) ?? '';

function readAll(command: string, key: string): QueueKind['readRest'] {
  return (client, done) =>
    client.read(command, [key, '0', '-1'], (result) =>
      done(result.kind === 'reply' ? listItems(result.reply).map(toText) : undefined),
    );
}

function list(key: string): QueueKind {
  return {
    key,
    put: (element) => ['rpush', key, element],
    take: (timeoutMs) => ['blpop', key, String(timeoutMs / 1000)],
    parseElement: (reply) => toText(at(reply, 1)),
    readRest: readAll('lrange', key),
  };
}

function sortedSet(key: string): QueueKind {
  return {
    key,
    put: (element, number) => ['zadd', key, String(number % 7), element],
    take: (timeoutMs) => ['bzpopmin', key, String(timeoutMs / 1000)],
    parseElement: (reply) => toText(at(reply, 1)),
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
    parseElement: (reply) => toText(at(reply, 1, 0, 1, 1)),
    readRest(client, done) {
      client.read('xinfo', ['GROUPS', key], (groups) => {
        if (groups.kind !== 'reply') return done(groups.reply?.code === 'WRONG_ARGUMENTS' ? [] : undefined);
        // The last delivered id follows the name, the consumers and the pending entries.
        const deliveredId = expectText(at(groups.reply, 0, 7)) ?? '0-0';
        client.read('xrange', [key, `(${deliveredId}`, '+'], (entries) =>
          done(
            entries.kind === 'reply'
              ? listItems(entries.reply).map((entry) => toText(at(entry, 1, 1)))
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
