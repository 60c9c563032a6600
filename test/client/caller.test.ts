/** What the caller does for every call on any transport: limits, deadline and retries. */
import { afterEach, describe, expect, test } from 'vitest';
import { type ErrorCode, QuoinError } from '../../src/base/errors.js';
import { LIMITS } from '../../src/base/limits.js';
import { SOCKET_ADDRESS } from '../../src/base/network/socket-address.js';
import { ClientCall } from '../../src/client/calls/call.js';
import { parseNodeUrl } from '../../src/client/discovery/node-selector.js';
import type { Attempt } from '../../src/client/transport/attempts.js';
import { CallDispatcher } from '../../src/client/transport/call-dispatcher.js';
import { NoResponseError } from '../../src/client/transport/http-exchange.js';
import { ANONYMOUS_LOGIN } from '../../src/client/transport/login.js';

const NODES = ['http://127.0.0.1:1', 'http://127.0.0.1:2'].map(parseNodeUrl);
const callers: CallDispatcher[] = [];

afterEach(() => {
  for (const caller of callers.splice(0)) caller.close();
});

function open(maxInflight?: number, timeoutMs = 10_000, nodes = NODES): CallDispatcher {
  const caller = new CallDispatcher({
    nodes,
    login: ANONYMOUS_LOGIN,
    timeoutMs,
    maxInflight,
    connectsToLeaders: false,
  });
  callers.push(caller);
  return caller;
}

/** A call whose attempts end as the test says. */
class ScriptedCall extends ClientCall<string> {
  readonly isWrite: boolean;
  readonly sizeBytes: number;
  attempts = 0;
  readonly #outcomes: (Error | string)[];
  readonly #isRepeatable: boolean;

  /** Attempts after the last outcome get no response. */
  constructor(
    outcomes: readonly (Error | string)[],
    { isWrite = false, isRepeatable = false, sizeBytes = 1 } = {},
  ) {
    super();
    this.#outcomes = [...outcomes];
    this.isWrite = isWrite;
    this.#isRepeatable = isRepeatable;
    this.sizeBytes = sizeBytes;
  }

  override get isIdempotent(): boolean {
    return this.#isRepeatable;
  }

  attempt(_http: unknown, { signal }: Attempt): Promise<string> {
    this.attempts++;
    const outcome = this.#outcomes.shift();
    if (typeof outcome === 'string') return Promise.resolve(outcome);
    if (outcome !== undefined) return Promise.reject(outcome);
    return new Promise((_resolve, reject) => {
      signal.addEventListener('abort', () => reject(new NoResponseError('no answer', true, signal.reason)));
    });
  }
}

const LOST = new NoResponseError('the connection was closed', true, undefined);

describe('the caller', () => {
  test('rejects with OVERLOADED at the byte limit, and accepts calls once bytes are freed', async () => {
    const caller = open();
    const large = caller.run(new ScriptedCall(['done'], { sizeBytes: LIMITS.maxClientBytes }));
    await expect(caller.run(new ScriptedCall(['done']))).rejects.toMatchObject({ code: 'OVERLOADED' });
    await large;
    expect(await caller.run(new ScriptedCall(['room']))).toBe('room');
  });

  test('rejects with OVERLOADED when its wait queue is full', async () => {
    const caller = open(1);
    const calls = Array.from({ length: LIMITS.maxClientQueue + 1 }, () =>
      caller.run(new ScriptedCall([])).catch(({ code }: QuoinError) => code),
    );
    await expect(caller.run(new ScriptedCall(['done']))).rejects.toMatchObject({ code: 'OVERLOADED' });
    caller.close();
    expect(new Set(await Promise.all(calls))).toEqual(new Set(['CLOSED']));
  });

  test.each([{}, { isWrite: true, isRepeatable: true }])(
    'retries a call %o after a lost reply',
    async (properties) => {
      const call = new ScriptedCall([LOST, LOST, 'done'], properties);
      expect(await open().run(call)).toBe('done');
    },
  );

  test.each<Error>([LOST, new QuoinError('DISK_FAILED', 'no space'), new QuoinError('OUTCOME_UNKNOWN', '')])(
    'does not retry a write after "%s" if nodes cannot deduplicate it',
    async (outcome) => {
      const call = new ScriptedCall([outcome, 'done'], { isWrite: true });
      await expect(open().run(call)).rejects.toMatchObject({ definite: false });
      expect(call.attempts).toBe(1);
    },
  );

  test.each<ErrorCode>(['NO_LEADER', 'STARTING', 'OVERLOADED'])(
    'retries a write that was rejected with %s',
    async (code) => {
      const call = new ScriptedCall([new QuoinError(code, ''), 'done'], { isWrite: true });
      expect(await open().run(call)).toBe('done');
    },
  );

  test('reports an unknown outcome if the retry of a write is rejected before deduplication', async () => {
    const outcomes = [new QuoinError('OUTCOME_UNKNOWN', ''), new QuoinError('NOT_PERMITTED', '')];
    const call = new ScriptedCall(outcomes, { isWrite: true, isRepeatable: true });
    await expect(open().run(call)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(call.attempts).toBe(2);
  });

  test('times out a read with TIMEOUT and a write with OUTCOME_UNKNOWN', async () => {
    const caller = open(undefined, 50);
    await expect(caller.run(new ScriptedCall([]))).rejects.toMatchObject({ code: 'TIMEOUT' });
    await expect(caller.run(new ScriptedCall([], { isWrite: true }))).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
    });
  });
});

test.each([
  ['DIRECTORY_LOST if no attempt has arrived', [], 'DIRECTORY_LOST'],
  ['OUTCOME_UNKNOWN after a lost reply', [LOST], 'OUTCOME_UNKNOWN'],
])('a write to a shared directory that is lost fails with %s', async (_, earlier, code) => {
  const gone = new NoResponseError('no socket', false, new QuoinError('DIRECTORY_LOST', 'it was removed'));
  const call = new ScriptedCall([...earlier, gone], { isWrite: true, isRepeatable: true });
  const caller = open(undefined, 120_000, [parseNodeUrl(`http://${SOCKET_ADDRESS}`)]);
  await expect(caller.run(call)).rejects.toMatchObject({ code });
});
