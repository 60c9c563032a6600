/** No read of a connection sees a later write of that connection, or misses an earlier one. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { Pipeline } from '../../../src/api/operations/pipeline.js';
import { LIMITS } from '../../../src/base/limits.js';
import { MEMORY_GUARD } from '../../../src/base/memory/guard.js';
import { ErrorReply, type Reply } from '../../../src/keyspace/reply.js';
import { MEMORY_SHORT } from '../../../src/keyspace/reply-admission.js';
import type { Request } from '../../../src/replication/request.js';
import { FakeMemory } from '../../support/fakes/fake-memory.js';
import { createRequest } from '../../support/fakes/scripted-routes.js';
import { bucketOf, bytes } from '../../support/nodes/test-machine.js';

class Connection {
  readonly submitted: Request[] = [];
  readonly pipeline = new Pipeline({
    submit: (request) => void this.submitted.push(request),
  });
  readonly replies: unknown[][] = [];
  readonly #requests = new Map<string, Request>();

  /** Returns what is submitted at once. */
  send(lines: readonly string[], changes: Partial<Request> = {}): string[] {
    const before = this.submitted.length;
    for (const line of lines) {
      const { request, replies } = createRequest(line, changes);
      this.#requests.set(line, request);
      this.replies.push(replies);
      this.pipeline.add(request);
    }
    return this.#flush(before);
  }

  /** Returns what the reply releases. */
  completeRead(line: string, reply: Reply = null): string[] {
    this.pipeline.readCompleted(this.#requests.get(line)!, reply);
    return this.#flush(this.submitted.length);
  }

  #flush(before: number): string[] {
    this.pipeline.flush();
    return this.submitted
      .slice(before)
      .map(({ definition: { name }, args }) =>
        name === 'quoin.exec' ? 'logged' : [name, ...args].join(' '),
      );
  }
}

describe('a write', () => {
  test.each([
    ['get a', 'del a'],
    ['mget b a', 'del c a'],
    ['dbsize', 'del a'],
    ['get a', 'flushdb'],
    ['get a', 'quoin.eval b source'],
    ['quoin.eval-ro b source', 'del a'],
    ['sort_ro b by *', 'del a'],
  ])('waits behind %s if it is %s, and so do later requests', (read, write) => {
    const connection = new Connection();
    expect(connection.send([read])).toEqual([read]);
    expect(connection.send([write, 'del z', 'get y'])).toEqual([]);
    expect(connection.completeRead(read)).toEqual([write, 'del z', 'get y']);
  });

  test('waits for each read of its key and no other, in whatever order they complete', () => {
    const connection = new Connection();
    connection.send(['get a', 'strlen a', 'get b', 'exists a']);
    connection.completeRead('get b');
    expect(connection.send(['del b', 'del a'])).toEqual(['del b']);
    expect(['exists a', 'get a', 'strlen a'].map((read) => connection.completeRead(read))).toEqual([
      [],
      [],
      ['del a'],
    ]);
  });

  test('that is a transaction waits for reads of any key', () => {
    const connection = new Connection();
    connection.send(['get a']);
    expect(connection.send(['quoin.exec b commands'])).toEqual([]);
  });

  test('fails after any of several reads has failed for lack of memory', () => {
    const connection = new Connection();
    connection.send(['get a', 'get b', 'del a', 'del b']);
    for (const read of ['get b', 'get a']) expect(connection.completeRead(read, MEMORY_SHORT)).toEqual([]);
    expect(connection.replies.slice(2)).toEqual([['OVERLOADED'], ['OVERLOADED']]);
  });
});

test('a read of all groups waits for earlier reads, because the router cannot repeat it', () => {
  const connection = new Connection();
  expect(connection.send(['get a', 'dbsize'])).toEqual(['get a']);
  expect(connection.completeRead('get a')).toEqual(['dbsize']);
});

describe('a read whose write has arrived', () => {
  /** The connection has seen how large the reply to such a read is. */
  function openConnection(reply: Reply = null): Connection {
    const connection = new Connection();
    connection.send(['get first', 'del first']);
    connection.completeRead('get first', reply);
    connection.replies.length = 0;
    connection.submitted.length = 0;
    return connection;
  }

  test.each<[Reply, unknown]>([
    [[bytes('value')], 'value'],
    [ErrorReply.of('OUTCOME_UNKNOWN', 'no reply'), 'TIMEOUT'],
    [ErrorReply.of('NO_LEADER', 'no leader'), 'NO_LEADER'],
  ])('is logged for its client, and turns %j into %s', (reply, expected) => {
    const connection = openConnection();
    const client = {};
    expect(connection.send(['get a', 'del a'], { client })).toEqual(['logged', 'del a']);
    expect(connection.submitted[0]?.client).toBe(client);
    connection.submitted[0]!.completion.complete(reply);
    expect(connection.replies[0]).toEqual([expected]);
  });

  test('is followed through the log by later reads, and holds a flush until it is answered', () => {
    const connection = openConnection();
    expect(connection.send(['get a', 'del a', 'get b'])).toHaveLength(3);
    expect(connection.submitted[2]?.ordered).toBe(true);
    connection.completeRead('get b');
    expect(connection.send(['flushdb'])).toEqual([]);
    connection.submitted[0]!.completion.complete([null]);
    expect(connection.send([])).toEqual(['flushdb']);
  });

  test('is not logged while an earlier read of its key may run again', () => {
    const connection = openConnection();
    connection.send(['strlen a']);
    expect(connection.send(['get a', 'del a'])).toEqual(['get a']);
  });

  test.each<[string, string, string, Partial<Request>]>([
    ['is stale', 'get a', 'del a', { consistency: 'stale' }],
    ['is in an eventual bucket', 'get a', 'del a', { bucket: { ...bucketOf(0), replication: 'quorum' } }],
    ['spans slots', 'mget a b', 'del a', {}],
    ['concerns all groups', 'dbsize', 'del a', {}],
    ['is a script', 'quoin.eval-ro a source', 'del a', {}],
    ['is a transaction', 'quoin.exec-ro a commands', 'del a', {}],
    ['precedes a flush', 'get a', 'flushdb', {}],
  ])('is not logged if it %s', (_, read, write, changes) => {
    expect(openConnection().send([read, write], changes)).toEqual([read]);
  });

  test('is not logged while memory is short, because its write could not be held back', () => {
    const connection = openConnection();
    onTestFinished(MEMORY_GUARD.attach(new FakeMemory(2 ** 30)));
    MEMORY_GUARD.refresh();
    expect(connection.send(['get a', 'del a'])).toEqual(['get a']);
  });

  test('is not logged after a reply that a session would not remember', () => {
    const connection = openConnection(Buffer.alloc(LIMITS.maxRememberedReplyBytes + 1));
    expect(connection.send(['get a', 'del a'])).toEqual(['get a']);
  });
});
