/** Bounded concurrency: which work starts and which waits. */
import { describe, expect, test } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { Semaphore } from '../../src/client/transport/semaphore.js';

const never = new AbortController().signal;

/** Work that ends when told to. */
class Work {
  began = false;
  finish: () => void = () => undefined;
  readonly run = (): Promise<void> => {
    this.began = true;
    return new Promise((resolve) => {
      this.finish = resolve;
    });
  };
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('a semaphore', () => {
  test('runs work up to its limit, and the rest in FIFO order', async () => {
    const gate = new Semaphore(2);
    const works = Array.from({ length: 4 }, () => new Work());
    const runs = works.map((work) => gate.run(never, work.run));
    const began = (): boolean[] => works.map((work) => work.began);
    await turn();
    expect(began()).toEqual([true, true, false, false]);
    works[1]?.finish();
    await turn();
    expect(began()).toEqual([true, true, true, false]);
    works[0]?.finish();
    await turn();
    expect(began()).toEqual([true, true, true, true]);
    for (const work of works) work.finish();
    await Promise.all(runs);
  });

  test('releases the permit of failed work to the next waiter', async () => {
    const gate = new Semaphore(1);
    const failing = gate.run(never, () => Promise.reject(new Error('no')));
    const next = gate.run(never, () => Promise.resolve('next'));
    await expect(failing).rejects.toThrow('no');
    expect(await next).toBe('next');
  });

  test('dequeues an aborted waiter, and rejects with the abort reason', async () => {
    const gate = new Semaphore(1);
    const inside = new Work();
    const first = gate.run(never, inside.run);
    const ending = new AbortController();
    const impatient = gate.run(ending.signal, () => Promise.resolve());
    const retrying = gate.run(never, () => Promise.resolve('patient'));
    const reason = new QuoinError('TIMEOUT', 'no time left');
    await turn();
    expect(gate.waiting).toBe(2);
    ending.abort(reason);
    await expect(impatient).rejects.toBe(reason);
    expect(gate.waiting).toBe(1);
    inside.finish();
    await first;
    expect(await retrying).toBe('patient');
  });

  test('does not start work whose signal is already aborted', async () => {
    const reason = new QuoinError('TIMEOUT', 'no time left');
    const work = new Work();
    await expect(new Semaphore(1).run(AbortSignal.abort(reason), work.run)).rejects.toBe(reason);
    expect(work.began).toBe(false);
  });
});
