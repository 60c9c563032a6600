/** When a call is sent again over HTTP, to which node, and what its error says about its outcome. */
import { describe, expect, test } from 'vitest';
import { QuoinError } from '../../../src/base/errors.js';
import { JsonCall } from '../../../src/client/calls/json-call.js';
import { type HttpResponse, NoResponseError } from '../../../src/client/transport/http-exchange.js';
import { parseErrorReply } from '../../../src/client/transport/resp-errors.js';
import { RespError } from '../../../src/client/transport/resp-reader.js';
import { observe, pass, settle } from '../../support/fakes/virtual-time.js';
import {
  DONE,
  inOrder,
  LOST,
  NODES,
  openScriptedCluster,
  RAFT,
  REFUSED,
  TIMEOUT_MS,
  toProblem,
  toResponse,
} from './scripted-cluster.js';

const NAME = Buffer.from('gate');
const NEVER = new AbortController().signal;
const NO_LEADER = toProblem('NO_LEADER');
const UNKNOWN = toProblem('OUTCOME_UNKNOWN');
const OVERTAKEN = toProblem('OVERTAKEN', 'version 9 is newer');
const BAD_GATEWAY = { status: 502, headers: {}, body: Buffer.alloc(0) };
const EVENTUAL = toResponse({ recognizesRepeats: true });
const NODE_FAULTS = [
  'STARTING',
  'SHUTTING_DOWN',
  'SYNC_FAILED',
  'DISK_FULL',
  'DISK_FAILED',
  'LOST_DISK',
  'DIRECTORY_LOST',
  'DIRECTORY_DAMAGED',
  'LOG_DAMAGED',
  'CHECKPOINT_DAMAGED',
  'WRONG_CLUSTER',
];

type Outcome = HttpResponse | Error | undefined;

/** The last outcome repeats until the deadline. */
test.each<[string, string | number, Outcome[]]>([
  ['no node can be reached', 'UNREACHABLE', [REFUSED]],
  ['no node has a leader', 'NO_LEADER', [NO_LEADER]],
  ['its login is rejected', 'NOT_AUTHENTICATED', [REFUSED, toProblem('NOT_AUTHENTICATED')]],
  ['a newer node reports an unknown code', 'INTERNAL', [toProblem('NEWER_CODE'), RAFT, DONE]],
  ['a lost reply is followed by success', 7, [LOST, RAFT, LOST, RAFT, DONE]],
  ['a node reports an unknown outcome, and another succeeds', 7, [UNKNOWN, RAFT, DONE]],
  ['the first nodes cannot describe its bucket', 7, [LOST, REFUSED, NO_LEADER, RAFT, DONE]],
  ['a lost reply is followed by rejections', 'OUTCOME_UNKNOWN', [LOST, RAFT, NO_LEADER]],
  ['a failed sync is followed by rejections', 'OUTCOME_UNKNOWN', [toProblem('SYNC_FAILED'), RAFT, NO_LEADER]],
  ['a lost reply is followed by refused connections', 'OUTCOME_UNKNOWN', [LOST, RAFT, REFUSED]],
  ['a lost reply is followed by silence about its bucket', 'OUTCOME_UNKNOWN', [LOST, undefined]],
  [
    'a lost reply is followed by a rejected login',
    'OUTCOME_UNKNOWN',
    [LOST, RAFT, toProblem('NOT_AUTHENTICATED')],
  ],
  ['a lost reply is followed by a denial', 'OUTCOME_UNKNOWN', [LOST, RAFT, toProblem('NOT_PERMITTED')]],
  [
    'a lost reply is followed by a server that is no node',
    'OUTCOME_UNKNOWN',
    [LOST, RAFT, { ...BAD_GATEWAY, status: 400 }],
  ],
  ['a load balancer reports a failed node', 'OUTCOME_UNKNOWN', [BAD_GATEWAY, RAFT, NO_LEADER]],
  ['a newer version is followed by rejections', 'OUTCOME_UNKNOWN', [OVERTAKEN, NO_LEADER]],
])('when %s, a write ends with %s', async (_, expected, outcomes) => {
  const { bucket } = openScriptedCluster({
    timeoutMs: 200,
    script: () => (outcomes.length > 1 ? outcomes.shift() : outcomes[0]),
  });
  const write = observe(bucket.set('k', 'v'));
  await pass(200);
  expect(write.outcome).toBe(expected);
});

test('a write that has not left the client at its deadline fails definitely', async () => {
  const { bucket, requests } = openScriptedCluster({
    script: (sent) => void sent.signal.addEventListener('abort', () => sent.respond(REFUSED)),
  });
  const write = observe(bucket.set('k', 'v'));
  await pass(TIMEOUT_MS);
  expect([write.outcome, requests.length]).toEqual(['TIMEOUT', 1]);
});

test('a read fails definitely after lost replies and failed disks', async () => {
  const outcomes = [LOST, toProblem('DISK_FAILED')];
  const { bucket } = openScriptedCluster({ timeoutMs: 200, script: () => outcomes.shift() ?? NO_LEADER });
  const read = observe(bucket.get('k'));
  await pass(200);
  expect(read.outcome).toBe('NO_LEADER');
});

test('a change of the cluster gets the whole timeout, and is not repeated after a lost reply', async () => {
  const { dispatcher, requests } = openScriptedCluster({ script: inOrder(LOST, RAFT, DONE) });
  await expect(dispatcher.run(new JsonCall('DELETE', '/v1/buckets/old'))).rejects.toMatchObject({
    code: 'OUTCOME_UNKNOWN',
  });
  expect(requests).toMatchObject([{ idleTimeoutMs: TIMEOUT_MS }]);
});

test('an error of the client itself ends a call at once', async () => {
  const defect = new TypeError('a defect');
  const { bucket } = openScriptedCluster({ script: inOrder(defect, DONE) });
  await expect(bucket.set('k', 'v')).rejects.toBe(defect);
});

test('a node of a cluster that has lost its directory does not end a call', async () => {
  const gone = new NoResponseError('no socket', false, new QuoinError('DIRECTORY_LOST', 'it was removed'));
  const { bucket } = openScriptedCluster({ script: inOrder(gone, DONE) });
  expect(await bucket.set('k', 'v')).toBe(7);
});

describe('the first write of a client to an eventual bucket', () => {
  test('waits for the time of the cluster, and keeps its version in all attempts', async () => {
    const { bucket, requests, learnTime, reportTime } = openScriptedCluster({
      nodes: NODES.slice(0, 1),
      script: inOrder(REFUSED, LOST, EVENTUAL, DONE),
    });
    learnTime.mockImplementation(reportTime);
    const write = observe(bucket.set('k', 'v'));
    await pass(1000);
    const versions = requests
      .filter(({ method }) => method === 'PUT')
      .map(({ headers }) => headers['quoin-version']);
    expect([write.outcome, versions]).toEqual([7, Array(3).fill(String(Number(versions[0])))]);
  });

  test('is sent although the time cannot be fetched', async () => {
    const { bucket, learnTime } = openScriptedCluster({ script: () => DONE });
    learnTime.mockRejectedValue(new QuoinError('UNREACHABLE', 'no view'));
    expect(await bucket.set('k', 'v')).toBe(7);
  });

  test('fails definitely if its deadline comes before the time', async () => {
    const { bucket, learnTime } = openScriptedCluster();
    learnTime.mockReturnValue(new Promise(() => {}));
    const write = observe(bucket.set('k', 'v'));
    await pass(TIMEOUT_MS);
    expect(write.outcome).toBe('TIMEOUT');
  });

  test('is not repeated by nodes that cannot recognize its version', async () => {
    const { bucket, reportTime } = openScriptedCluster({
      script: inOrder(LOST, toResponse({ replication: 'quorum' }), DONE),
    });
    await reportTime();
    await expect(bucket.set('k', 'v')).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });
});

describe('the choice of nodes', () => {
  test.each<[string, Outcome]>([
    ['silence', LOST],
    ...NODE_FAULTS.map((code): [string, Outcome] => [code, toProblem(code)]),
  ])('passes a read to another node after %s, and later calls avoid the first', async (_, failure) => {
    const { bucket, requests } = openScriptedCluster({
      nodes: NODES.slice(0, 2),
      script: ({ port }) => (port === 1 ? failure : DONE),
    });
    for (let count = 0; count < 3; count++) await bucket.get('k');
    expect(requests.map(({ port }) => port)).toEqual([1, 2, 2, 2]);
    expect(requests[0]!.idleTimeoutMs).toBeLessThan(TIMEOUT_MS / 2);
  });

  test('uses a failed node again as soon as it has responded', async () => {
    const { bucket, requests } = openScriptedCluster({
      nodes: NODES.slice(0, 2),
      script: inOrder(LOST, NO_LEADER, NO_LEADER, DONE, DONE, DONE),
    });
    observe(bucket.get('k'));
    await pass(100);
    for (let count = 0; count < 2; count++) await bucket.get('k');
    expect(requests.map(({ port }) => port)).toEqual([1, 2, 2, 1, 2, 1]);
  });

  test('pauses longer after each round, up to a second', async () => {
    const { bucket, requests } = openScriptedCluster({
      nodes: NODES.slice(0, 1),
      script: () => (requests.length < 100 ? NO_LEADER : DONE),
    });
    observe(bucket.get('k'));
    await pass(TIMEOUT_MS);
    const pausesMs = requests.slice(1).map(({ atMs }, at) => atMs - requests[at]!.atMs);
    expect(pausesMs[0]).toBeLessThanOrEqual(40);
    expect(pausesMs.slice(5).map((pauseMs) => pauseMs >= 499 && pauseMs <= 1000)).toEqual(
      Array(Math.max(5, pausesMs.length - 5)).fill(true),
    );
  });

  test('pauses after an overloaded node before it tries the next', async () => {
    const { bucket, requests } = openScriptedCluster({
      script: inOrder(NO_LEADER, toProblem('OVERLOADED'), DONE),
    });
    observe(bucket.get('k'));
    await pass(100);
    expect(requests.map(({ atMs }) => atMs > 0)).toEqual([false, false, true]);
  });
});

describe('the renewal of a lock at silent nodes', () => {
  async function renewAfterSilence(silences: number) {
    const { bucket, requests } = openScriptedCluster();
    const renewal = observe(
      bucket.transport.joinLockQueue(NAME, { token: 5, ttlMs: 1000, waitMs: 0 }, NEVER),
    );
    for (let at = 0; at < silences; at++) {
      await settle();
      requests[at]!.onSilence!();
    }
    await settle();
    return { renewal, requests };
  }

  test('keeps two silent attempts open, and another once one of them has failed', async () => {
    const { requests } = await renewAfterSilence(2);
    requests[0]!.respond(LOST);
    await settle();
    requests[2]!.respond(LOST);
    await settle();
    expect(requests.map(({ onSilence }) => onSilence !== undefined)).toEqual([true, true, false, true]);
  });

  test('closes its other attempts after a response', async () => {
    const { renewal, requests } = await renewAfterSilence(1);
    requests[1]!.respond(toResponse({ token: 5, held: true }));
    await settle();
    expect([renewal.outcome, requests[0]!.signal.aborted]).toEqual([{ token: 5, isHeld: true }, true]);
  });

  test.each([
    ['LOCK_LOST', 'LOCK_LOST'],
    ['NO_LEADER', 'pending'],
  ])('after a late %s is %s', async (code, outcome) => {
    const { renewal, requests } = await renewAfterSilence(1);
    requests[0]!.respond(toProblem(code));
    await settle();
    expect(renewal.outcome).toBe(outcome);
  });

  test('ends with an unknown outcome if the silent node may have executed it', async () => {
    const { renewal, requests } = await renewAfterSilence(1);
    requests[1]!.respond(toProblem('NOT_PERMITTED'));
    await settle();
    expect(renewal.outcome).toBe('OUTCOME_UNKNOWN');
  });
});

test.each([
  ['a lost reply', LOST, undefined],
  ['a refused connection', REFUSED, 'LOCK_LOST'],
])('the release of a lock that is gone after %s ends with %s', async (_, first, outcome) => {
  const { bucket } = openScriptedCluster({
    exactlyOnce: false,
    script: inOrder(first, toProblem('LOCK_LOST')),
  });
  const release = observe(bucket.transport.leaveLockQueue(NAME, 5));
  await settle();
  expect(release.outcome).toBe(outcome);
});

test('the release of a lock is retried until a node confirms it', async () => {
  const { bucket, requests } = openScriptedCluster({ script: inOrder(LOST, NO_LEADER, DONE) });
  await bucket.transport.leaveLockQueue(NAME, 5);
  expect(requests.map(({ path }) => path)).toEqual(Array(3).fill(expect.stringContaining('token=5')));
});

test('a write is not left open at a silent node while it goes to another', async () => {
  const { bucket, requests } = openScriptedCluster({ script: () => DONE });
  await bucket.set('k', 'v');
  expect(requests[0]!.onSilence).toBeUndefined();
});

test.each([
  ['UNKNOWN no majority', 'OUTCOME_UNKNOWN'],
  ['TRYAGAIN later', 'NOT_LEADER'],
  ['MOVED 1 host:1', 'NOT_LEADER'],
  ['CLUSTERDOWN no leader', 'NO_LEADER'],
  ['LOADING the data', 'STARTING'],
  ['OVERLOADED now', 'OVERLOADED'],
  ['NOPERM denied', 'NOT_PERMITTED'],
  ['NOAUTH needed', 'NOT_AUTHENTICATED'],
  ['ERR something', 'INTERNAL'],
  ['ERR something [NEWER_CODE]', 'INTERNAL'],
  ['ERR something [SYNC_FAILED]', 'SYNC_FAILED'],
])('the error reply "%s" is %s', (text, code) => {
  expect(parseErrorReply(new RespError(text)).code).toBe(code);
});

test.each([
  ['is unreachable', REFUSED],
  ['is starting', toProblem('STARTING')],
])(
  'a node that %s during the look-up of a bucket does not get the write, and is avoided',
  async (_, failure) => {
    const { bucket, requests } = openScriptedCluster({
      nodes: NODES.slice(0, 3),
      script: inOrder(UNKNOWN, failure, RAFT, DONE, DONE, DONE),
    });
    await bucket.set('k', 'v');
    for (let count = 0; count < 2; count++) await bucket.get('k');
    expect(requests.map(({ method, port }) => `${method} ${port}`)).toEqual([
      'PUT 1',
      'GET 2',
      'GET 3',
      'PUT 3',
      'GET 1',
      'GET 3',
    ]);
  },
);

test('a write is not sent a third time if the time of the cluster has leapt since its second attempt', async () => {
  const later = { ...RAFT, headers: { 'quoin-time': String(Date.UTC(2031, 0, 1)) } };
  const { bucket, reportTime } = openScriptedCluster({ script: inOrder(LOST, RAFT, LOST, later, DONE) });
  await reportTime();
  await expect(bucket.set('k', 'v')).rejects.toThrow('forgotten');
});
