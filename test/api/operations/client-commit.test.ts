/** The commit of a client's transaction: its conditions, what an error undoes, and when it needs the log. */
import { expect, test } from 'vitest';
import { parseClientCommit, toCommitOutcome } from '../../../src/api/operations/client-commit.js';
import {
  type CommitOperation,
  encodeCommitOperations,
} from '../../../src/base/encoding/commit-operations.js';
import { LIMITS } from '../../../src/base/limits.js';
import { bucketOf, bytes, SHIPPED_BUCKET, TestMachine } from '../../support/nodes/test-machine.js';

type Target = Partial<Parameters<typeof parseClientCommit>[1]>;

const key = bytes('a');
const CHECK = { op: 'check', key, version: 0 } as const;
const RANGE = { op: 'checkRange', key, to: bytes('b'), count: 1 } as const;
const PUT = {
  op: 'put',
  key: bytes('b'),
  value: bytes('new'),
  version: undefined,
  ttlMs: undefined,
} as const;

function parse(operations: readonly CommitOperation[], changes: Target = {}) {
  const target = { bucket: SHIPPED_BUCKET, limits: LIMITS, fencingToken: undefined };
  return parseClientCommit(encodeCommitOperations(operations), { ...target, ...changes });
}

/** The key a has a TTL of 5 s. */
function createStore() {
  const machine = new TestMachine();
  const version = Number(machine.run('quoin.put', key, 'old', 5000, 'any'));
  const commit = (...operations: CommitOperation[]) => {
    const { definition, args } = parse(operations);
    return toCommitOutcome(machine.run(definition.name, ...args));
  };
  return { machine, version, commit };
}

test.each<CommitOperation>([CHECK, { ...CHECK, op: 'delete' }, { ...PUT, key }])(
  'a commit writes only if the key of its $op has the version',
  (operation) => {
    const { machine, version, commit } = createStore();
    const commitAt = (at: number) => commit(PUT, Object.assign({}, operation, { version: at }));
    expect([commitAt(0), commitAt(version - 1), machine.run('exists', 'b')]).toEqual([0, 0, 0]);
    expect([commitAt(version), machine.run('exists', 'b')]).toEqual([1, 1]);
  },
);

test('a commit depends on the number of keys in its range', () => {
  const { commit } = createStore();
  expect([commit({ ...RANGE, count: 0 }, PUT), commit(RANGE, PUT)]).toEqual([0, 1]);
});

test.each([
  ['keep', 5000],
  [60_000, 60_000],
  [0, -1],
] as const)('a put with the TTL %s leaves a PTTL of %i', (ttlMs, leftMs) => {
  const { machine, commit } = createStore();
  commit({ ...PUT, key, ttlMs });
  expect(machine.run('pttl', key)).toBe(leftMs);
});

test('a command that fails undoes its commit, and is its outcome', () => {
  const { machine, commit } = createStore();
  expect(commit(PUT, { op: 'command', name: 'rpush', key, args: [key] })).toMatchObject({
    code: 'WRONG_TYPE',
  });
  expect(machine.run('exists', 'b')).toBe(0);
});

test.each<[string, boolean, CommitOperation[], Target]>([
  ['only conditions', false, [CHECK, RANGE], {}],
  ['a condition and a write', true, [CHECK, PUT], {}],
  ['conditions on a connection that allows stale reads', true, [CHECK], { needsLog: true }],
])('whether a commit with %s goes through the log is %s', (_, isLogged, operations, target) => {
  expect(parse(operations, target).definition.isWrite).toBe(isLogged);
});

test.each<[string, string, CommitOperation[], Target]>([
  ['a fencing token', 'NOT_SUPPORTED', [PUT], { fencingToken: 7 }],
  ['a range', 'NOT_SUPPORTED', [RANGE], {}],
  ['a condition in another slot', 'CROSS_SLOT', [PUT, CHECK], {}],
])('in a bucket with spread keys, a commit with %s fails with %s', (_, code, operations, target) => {
  expect(() => parse(operations, { ...target, bucket: bucketOf(0) })).toThrow(
    expect.objectContaining({ code }),
  );
});
