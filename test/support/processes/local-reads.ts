/** Helpers for tests of the reads that the application's thread answers by itself. */
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as delay, setImmediate as nextIteration } from 'node:timers/promises';
import { SHARED_PORT_HEADER } from '../../../src/base/network/shared-port.js';

/** Far more steps than any read takes. They all run before the event loop could send a call. */
const MICROTASKS = 200;

/** Runs a read, and returns whether it has needed no call. A preempted thread may yield instead, so only true is certain. */
export async function isLocal(read: () => Promise<unknown>): Promise<boolean> {
  await nextIteration();
  let isSettled = false;
  const reading = read().finally(() => {
    isSettled = true;
  });
  for (let step = 0; step < MICROTASKS; step++) await Promise.resolve();
  const wasSettled = isSettled;
  await reading;
  return wasSettled;
}

/** Repeats a read until it has needed no call, and returns its next result. */
export async function readLocally<Result>(read: () => Promise<Result>): Promise<Result> {
  for (let tries = 0; tries < 100; tries++) if (await isLocal(read)) return await read();
  throw new Error('the read always needs a call');
}

export function requestAtSocket(socketPath: string, method: string, path: string): Promise<string> {
  return new Promise((resolve, reject) => {
    request({ socketPath, method, path, headers: { [SHARED_PORT_HEADER]: '1' } }, (response) =>
      resolve(text(response)),
    )
      .on('error', reject)
      .end();
  });
}

/** Has the node of a shared directory replace its data file by a compacted one. */
export async function compactAtSocket(socketPath: string): Promise<void> {
  let status = await requestAtSocket(socketPath, 'POST', '/v1/compaction');
  while (status.includes('"running"')) {
    await delay(10);
    status = await requestAtSocket(socketPath, 'GET', '/v1/compaction');
  }
  if (!status.includes('"done"')) throw new Error(`the compaction has failed: ${status}`);
}
