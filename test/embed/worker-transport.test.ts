/** Which calls to an embedded node are repeated, sent or given up. */
import { expect, test, vi } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { BucketHandle } from '../../src/client/bucket/bucket-handle.js';
import {
  type CommandName,
  FENCED,
  INCREMENT_WITH_TTL,
  isWrite,
  WRITE_COLLECTION,
} from '../../src/embed/packet.js';
import { type CallSender, WorkerTransport } from '../../src/embed/worker-transport.js';

const NAME = Buffer.from('gate');
const JOIN = { token: 0, ttlMs: 1000, waitMs: 0 };

test.each([
  ['CLOSED', 2],
  ['DIRECTORY_LOST', 2],
  ['OUTCOME_UNKNOWN', 1],
] as const)('a wait that fails with %s is sent %i times', async (code, attempts) => {
  const send = vi.fn<CallSender>().mockRejectedValue(new QuoinError(code, 'failed'));
  const joining = new WorkerTransport('default', send).joinLockQueue(
    NAME,
    JOIN,
    new AbortController().signal,
  );
  await expect(joining).rejects.toMatchObject({ code });
  expect(send).toHaveBeenCalledTimes(attempts);
});

test('a write whose signal is aborted already is not sent', async () => {
  const send = vi.fn<CallSender>().mockResolvedValue(1);
  const transport = new WorkerTransport('default', send);
  await expect(transport.commit([], undefined, AbortSignal.abort('gone'))).rejects.toBe('gone');
  expect(send).not.toHaveBeenCalled();
});

test('a waiter does not hold its lock, and the release of a lost one fails', async () => {
  const send = vi.fn<CallSender>().mockResolvedValueOnce([7, 0]).mockResolvedValueOnce(0);
  const transport = new WorkerTransport('default', send);
  const ticket = await transport.joinLockQueue(NAME, JOIN, new AbortController().signal);
  expect(ticket).toEqual({ token: 7, isHeld: false });
  await expect(transport.leaveLockQueue(NAME, 7)).rejects.toMatchObject({ code: 'LOCK_LOST' });
});

test('a call with a fencing token keeps its quorum', async () => {
  const send = vi.fn<CallSender>().mockResolvedValue(1);
  await new BucketHandle(new WorkerTransport('default', send)).set('key', 'value', { w: 3, token: 7 });
  expect(send.mock.calls[0]?.[3]).toEqual({ w: 3 });
});

test('every command that changes a key has an unknown outcome if its thread dies', () => {
  const commands: CommandName[] = ['quoin.put', 'quoin.delete', 'quoin.exec', 'incrby', 'pexpire', 'persist'];
  commands.push('getdel', FENCED, INCREMENT_WITH_TTL, WRITE_COLLECTION);
  expect(commands.filter((command) => !isWrite(command))).toEqual([]);
});
