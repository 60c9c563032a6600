/** Packed replies equal plain ones, and a replica without free memory keeps the state of the others. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { encodeReplyDocument } from '../../src/api/http/reply-json.js';
import { formatReply } from '../../src/api/http/reply-text.js';
import { toPlainReply } from '../../src/api/operations/collection-call.js';
import { Pipeline } from '../../src/api/operations/pipeline.js';
import { ReplyWriter } from '../../src/api/resp/wire/writer.js';
import { ByteWriter } from '../../src/base/encoding/bytes.js';
import { replyToJson } from '../../src/base/encoding/plain-reply.js';
import { MEMORY_GUARD } from '../../src/base/memory/guard.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { packReply, unpackReply } from '../../src/keyspace/packed-replies.js';
import { createAggregate, DoubleReply, OK, PackedReply, type Reply } from '../../src/keyspace/reply.js';
import { MEMORY_SHORT } from '../../src/keyspace/reply-admission.js';
import { decodeReply, encodeInParts, encodeReply, readCompactReply } from '../../src/keyspace/reply-codec.js';
import { estimateReplyBytes } from '../../src/keyspace/reply-size.js';
import type { Request } from '../../src/replication/request.js';
import { FakeMemory } from '../support/fakes/fake-memory.js';
import { bucketOf, bytes, command, plain, TestMachine } from '../support/nodes/test-machine.js';

const LONG = Buffer.alloc(150_000, 'x');

describe.each(['array', 'set', 'map', 'nestedMap', 'pairs'] as const)('a packed %s', (shape) => {
  const members = Array.from({ length: 200 }, (_, n) => [
    n % 80 === 0 ? LONG : bytes(n),
    [OK, null, -n - 1, new DoubleReply(n / 2)],
  ]);
  const reply = createAggregate(shape, members);
  const forms = [packReply(reply), decodeReply(encodeReply(reply), readCompactReply)];

  test('has the size and the encoding of the plain one', () => {
    for (const packed of forms) {
      expect(packed).toBeInstanceOf(PackedReply);
      expect(estimateReplyBytes(packed)).toBe(estimateReplyBytes(reply));
      expect(encodeReply(unpackReply(packed)).equals(encodeReply(reply))).toBe(true);
      const repeated = Buffer.alloc(5000, 'y');
      const sent = Buffer.concat(encodeInParts(new ByteWriter(), [packed, repeated, repeated], 1e9, true)!);
      expect(sent.equals(encodeReply([reply, repeated, repeated]))).toBe(true);
    }
  });

  test('looks the same to every client', async () => {
    const writer = new ReplyWriter();
    for (const protocol of [2, 3] as const) {
      writer.write(reply, protocol);
      const expected = writer.take();
      for (const packed of forms) {
        writer.write(packed, protocol);
        expect(writer.take().equals(expected)).toBe(true);
      }
      const steps = Array.from(writer.writeInSteps(forms[0]!, protocol), () => writer.take());
      expect(steps).toHaveLength(1);
      expect(Buffer.concat([...steps, writer.take()]).equals(expected)).toBe(true);
    }
    expect(formatReply(forms[0]!)).toBe(formatReply(reply));
    const json = [...encodeReplyDocument(forms[0]!)].join('');
    expect(json).toBe(JSON.stringify({ reply: replyToJson(toPlainReply(reply)) }));
  });
});

function withFullMemory<Result>(run: () => Result): Result {
  const detach = MEMORY_GUARD.attach(new FakeMemory(2 ** 30));
  try {
    MEMORY_GUARD.refresh();
    return run();
  } finally {
    detach();
  }
}

function createMachine(): TestMachine {
  const machine = new TestMachine();
  machine.run('RPUSH', '{a}list', ...new Array<Buffer>(10).fill(LONG));
  machine.run('SET', '{a}expired', 1, 'PX', 1);
  machine.nowMs += 10;
  return machine;
}

test('long ranges are read whole and in order, in both directions', () => {
  const machine = createMachine();
  const names = Array.from({ length: 2048 }, (_, n) => String(n));
  machine.run('ZADD', 'z', ...names.flatMap((name) => [name, name]));
  expect(plain(machine.run('ZRANGE', 'z', 0, -1))).toEqual(names);
  expect(plain(machine.run('ZRANGE', 'z', 1, 1500, 'REV'))).toEqual(names.reverse().slice(1, 1501));
});

describe('without free memory', () => {
  test('large reads fail, and small ones go on', () => {
    const machine = createMachine();
    withFullMemory(() => {
      expect(machine.run('LRANGE', '{a}list', 0, -1)).toBe(MEMORY_SHORT);
      expect(machine.run('SORT_RO', '{a}list', 'ALPHA')).toBe(MEMORY_SHORT);
      expect(machine.run('LLEN', '{a}list')).toBe(10);
    });
  });

  test.each([[[]], [['quoin.atomic {a}']]])(
    'a transaction %j has the same effects and session state',
    (first) => {
      const lines = [...first, 'LRANGE {a}list 0 -1', 'LINDEX {a}list 0', 'GET {a}expired', 'INCR {a}n'];
      const commands = lines.map((line) => {
        const [name, ...args] = line.split(' ');
        return { bucketId: 0, definition: command(name!), args: args.map(bytes) };
      });
      const run = (machine: TestMachine) =>
        machine.write(command('quoin.exec'), encodeTransaction(bytes('{a}'), [], commands)) as Reply[];
      const [ample, full] = [createMachine(), createMachine()];
      expect(run(ample).at(-4)).toHaveLength(10);
      const dropped = { code: 'ANSWER_TOO_LARGE' };
      expect(withFullMemory(() => run(full)).slice(-4)).toMatchObject([dropped, dropped, null, 1]);
      expect(full.digests()).toEqual(ample.digests());
      expect(full.machine.encodeMetadata()).toEqual(ample.machine.encodeMetadata());
    },
  );

  test.each(['XCLAIM s g c 0 1-0 2-0', 'XAUTOCLAIM s g c 0 0'])(
    '%s claims, and drops the entries',
    (line) => {
      const run = (memory: typeof withFullMemory) => {
        const machine = createMachine();
        for (const id of ['1-0', '2-0']) machine.run('XADD', 's', id, ...Array<Buffer>(8).fill(LONG));
        machine.run('XGROUP', 'CREATE', 's', 'g', 0);
        machine.run('XREADGROUP', 'GROUP', 'g', 'first', 'STREAMS', 's', '>');
        const [name, ...args] = line.split(' ');
        const admits = vi.spyOn(MEMORY_GUARD, 'admits');
        const reply = memory(() => machine.run(name!, ...args));
        const [{ heldBytes = 0 } = {}] = admits.mock.calls[0] ?? [];
        admits.mockRestore();
        return { reply, heldBytes, digests: machine.digests() };
      };
      const full = run(withFullMemory);
      expect(full).toMatchObject({
        reply: { code: 'ANSWER_TOO_LARGE' },
        digests: run((work) => work()).digests,
      });
      // The node has noticed at the first entry.
      expect(full.heldBytes).toBeLessThan(9 * LONG.length);
    },
  );

  test('DUMP makes no copy of a value that has only just fitted', () => {
    const machine = createMachine();
    machine.run('RPUSH', 'long', Buffer.alloc(40 * 2 ** 20));
    const memory = new FakeMemory();
    memory.unusedBytes = 100 * 2 ** 20;
    onTestFinished(MEMORY_GUARD.attach(memory));
    expect(machine.run('DUMP', 'long') === MEMORY_SHORT).toBe(true);
  });

  test('a pipeline does not delete what it could not read', () => {
    const submitted: Request[] = [];
    const replies: Reply[] = [];
    const pipeline = new Pipeline({ submit: (request) => submitted.push(request) });
    const add = (name: string, key: string): void =>
      pipeline.add({
        definition: command(name),
        bucket: bucketOf(0),
        args: [bytes(key)],
        completion: { complete: (reply) => replies.push(reply) },
        consistency: 'linearizable',
        ordered: false,
        session: undefined,
      });
    add('hgetall', 'a');
    add('del', 'a');
    add('del', 'b');
    pipeline.flush();
    pipeline.readCompleted(submitted[0]!, MEMORY_SHORT);
    pipeline.flush();
    add('unlink', 'a');
    expect(replies).toMatchObject([{ code: 'OVERLOADED' }]);
    expect(submitted.map(({ definition, args }) => `${definition.name} ${String(args[0])}`)).toEqual([
      'hgetall a',
      'del b',
      'unlink a',
    ]);
  });
});
