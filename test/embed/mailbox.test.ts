/**
 * Both sides of the mailbox against a model, in one thread. Before each access to the shared memory, and during each wait, a seeded
 * scheduler may run steps of the other side. The model of the node is one register, and its responses carry the register's value.
 */
import { describe, expect, test, vi } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { invariant } from '../../src/base/errors.js';
import { CallerMailbox } from '../../src/embed/mailbox/caller-mailbox.js';
import {
  CLOSED,
  createMailboxMemory,
  Mailbox,
  type MailboxThread,
  OPEN,
} from '../../src/embed/mailbox/mailbox.js';
import { NodeMailbox } from '../../src/embed/mailbox/node-mailbox.js';

/** A `slow` read completes in a later step, and a `large` one has a response that does not fit into the mailbox. */
type Kind = 'read' | 'slow' | 'large' | 'write';
type Call = readonly [id: number, kind: Kind];
type Response = readonly [id: number, kind: Kind, value: number];
type Side = 'application' | 'node';

const OTHER = { application: 'node', node: 'application' } as const;
const ACCESS_MS = 0.002;
const memory = createMailboxMemory()!;
const encode = (items: readonly unknown[]): Buffer => Buffer.from(JSON.stringify(items));
const decode = <Item>(frame: Buffer): Item[] =>
  frame.length === 0 ? [] : (JSON.parse(String(frame)) as Item[]);

class Model {
  readonly counts = { answered: 0, withdrawn: 0, abandoned: 0, applicationWaits: 0, nodeWaits: 0 };
  /** The ids of calls, in the order of each stage. */
  readonly sent: number[] = [];
  readonly run: number[] = [];
  readonly responded: number[] = [];
  readonly received: number[] = [];
  readonly #random: SeededRandom;
  readonly #caller: CallerMailbox;
  readonly #node: NodeMailbox;
  readonly #words = new Int32Array(memory, 0, 16).fill(0);
  /** An empty list is a message without calls, such as a cancellation. */
  readonly #toNode: Call[][] = [];
  readonly #toApplication: Response[][] = [];
  readonly #open: Response[] = [];
  readonly #responses: Response[] = [];
  /** The latest acknowledged write at the start of each call. */
  readonly #minimumValues = new Map<number, number>();
  readonly #isRunning = { application: false, node: false };
  readonly #notifications = { application: 0, node: 0 };
  /** The start of the current step's wait. */
  readonly #waitStartMs: Record<Side, number | undefined> = { application: undefined, node: undefined };
  #nowMs = 0;
  #value = 0;
  #acknowledged = 0;
  #isServing = false;
  #mayCall = true;
  isNodeHung = false;
  /** The chance that the other side runs before an access to the memory. */
  switchChance = 0;
  chooseKind: () => Kind = () => 'read';

  constructor(seed: string, maySpin: boolean) {
    this.#random = new SeededRandom(seed);
    this.#caller = new CallerMailbox(new Mailbox(memory, this.#createThread('application', maySpin)));
    this.#node = new NodeMailbox(new Mailbox(memory, this.#createThread('node', maySpin)));
  }

  get isIdle(): boolean {
    const queues = [this.#toNode, this.#toApplication, this.#open, this.#responses];
    return queues.every(({ length }) => length === 0) && !this.#node.isListenDue && !this.#isServing;
  }

  get state(): number {
    return this.#words[0]!;
  }

  /** Runs one step, unless the side is in the middle of one. */
  step(side: Side, action = side === 'node' ? this.#stepNode : this.#stepApplication): void {
    if (this.#isRunning[side] || (side === 'node' && this.isNodeHung)) return;
    this.#isRunning[side] = true;
    this.#waitStartMs[side] = undefined;
    action();
    this.#isRunning[side] = false;
  }

  /** Sends calls, and runs both sides until they have their responses. */
  request(kinds: readonly Kind[], gapMs = 0): void {
    this.#nowMs += gapMs;
    this.step('application', () => this.send(kinds));
    this.#finish(() => this.received.length === this.sent.length);
  }

  drain(): void {
    this.#finish(() => this.isIdle);
  }

  #finish(isDone: () => boolean): void {
    this.#mayCall = false;
    for (let steps = 0; !isDone(); steps++) {
      invariant(steps < 10_000, 'a call is never answered');
      this.step('node');
      this.step('application');
    }
    this.#mayCall = true;
  }

  send(kinds: readonly Kind[]): void {
    const calls = kinds.map((kind, index): Call => [this.sent.length + index + 1, kind]);
    for (const [id] of calls) this.#minimumValues.set(id, this.#acknowledged);
    this.sent.push(...calls.map(([id]) => id));
    const waitsBefore = this.counts.applicationWaits;
    const frame = this.#caller.exchange(kinds.includes('write') ? undefined : encode(calls));
    if (frame === undefined) {
      if (this.counts.applicationWaits > waitsBefore) this.counts.withdrawn++;
      this.#post(calls);
    } else {
      this.counts[frame.length === 0 ? 'abandoned' : 'answered']++;
      this.#receive(decode(frame));
    }
  }

  #post(calls: Call[]): void {
    this.#toNode.push(calls);
    this.#caller.notePosted();
  }

  #receive(responses: readonly Response[]): void {
    for (const [id, kind, value] of responses) {
      invariant(value >= this.#minimumValues.get(id)!, 'a read has missed an acknowledged write');
      if (kind === 'write') this.#acknowledged = value;
      this.received.push(id);
    }
  }

  readonly #stepApplication = (): void => {
    const choice = this.#random.float();
    const openCalls = this.sent.length - this.received.length;
    if (this.#toApplication.length > 0 && (choice > 0.2 || !this.#mayCall)) {
      this.#receive(this.#toApplication.shift()!);
      this.#caller.noteResponses();
    } else if (!this.#mayCall) return;
    else if (choice < 0.01) this.#post([]);
    else if (choice < 0.1 || openCalls === 0)
      this.send(Array.from({ length: 1 + Number(this.#random.float() < 0.2) }, this.chooseKind));
  };

  readonly #stepNode = (): void => {
    const choice = this.#random.float();
    if (this.#isServing) {
      this.#flush();
      this.#node.release();
      this.#isServing = false;
    } else if (this.#open.length > 0 && choice < 0.3) this.#complete();
    else if (this.#responses.length > 0 && choice < 0.8) this.#flush();
    else if (this.#toNode.length > 0 && !(this.#node.isListenDue && this.#random.float() < 0.5)) {
      this.#node.noteReceived();
      this.#run(this.#toNode.shift()!);
    } else if (this.#node.isListenDue) {
      const frame = this.#node.listen(this.#open.length === 0);
      this.#isServing = frame !== undefined;
      if (frame !== undefined) this.#run(decode(frame));
    }
    const mayHoldCalls = this.#node.isListenDue || this.#isServing;
    invariant(mayHoldCalls || this.state === CLOSED, 'the mailbox is open, and the node will not listen');
  };

  #run(calls: readonly Call[]): void {
    for (const [id, kind] of calls) {
      this.run.push(id);
      const isLate = kind === 'write' || kind === 'slow';
      (isLate ? this.#open : this.#responses).push([id, kind, kind === 'write' ? id : this.#value]);
    }
  }

  #complete(): void {
    const response = this.#open.shift()!;
    if (response[1] === 'write') this.#value = response[2];
    this.#responses.push(response);
  }

  #flush(): void {
    const responses = this.#responses.splice(0);
    if (responses.length === 0) return;
    this.responded.push(...responses.map(([id]) => id));
    const frame = responses.some(([, kind]) => kind === 'large') ? undefined : encode(responses);
    if (!this.#node.respond(frame, this.#open.length === 0)) this.#toApplication.push(responses);
  }

  #createThread(side: Side, maySpin: boolean): MailboxThread {
    const access = <Result>(operation: () => Result): Result => {
      while (this.#random.float() < this.switchChance) this.step(OTHER[side]);
      this.#nowMs += ACCESS_MS;
      return operation();
    };
    return {
      maySpin,
      load: (words, index) => access(() => words[index]!),
      store: (words, index, value) => access(() => Atomics.store(words, index, value)),
      compareExchange: (...args) => access(() => Atomics.compareExchange(...args)),
      notify: () => access(() => this.#notifications[OTHER[side]]++),
      monotonicMs: () => {
        // The node reads the clock only to wait, and the application waits once its calls are in the mailbox.
        if (side === 'node' || this.#hasCalled) this.#waitStartMs[side] ??= this.#nowMs;
        return this.#nowMs;
      },
      wait: (words, index, value, timeoutMs) => {
        const askedMs = this.#nowMs - this.#waitStartMs[side]! + timeoutMs;
        invariant(timeoutMs > 0 && askedMs <= 1 + 1e-9, 'a wait asks for more than 1 ms');
        this.counts[`${side}Waits`]++;
        return access(() => (words[index] === value ? this.#sleep(side, timeoutMs) : 'not-equal'));
      },
    };
  }

  get #hasCalled(): boolean {
    return this.state > OPEN;
  }

  #sleep(side: Side, timeoutMs: number): 'ok' | 'timed-out' {
    const endMs = this.#nowMs + timeoutMs;
    const before = this.#notifications[side];
    const isOtherStalled = this.switchChance > 0 && this.#random.float() < 0.1;
    for (let steps = isOtherStalled ? this.#random.integer(2) : 20; steps > 0; steps--) {
      this.step(OTHER[side]);
      if (this.#notifications[side] !== before) return 'ok';
    }
    if (!this.#isRunning[OTHER[side]]) {
      const hasNews = side === 'node' ? this.state !== OPEN || this.#toNode.length > 0 : !this.#hasCalled;
      invariant(!hasNews, 'a thread sleeps although the other has something for it');
    }
    // A sleeper also wakes early, by the late notification of an earlier change.
    const isEarly = this.#random.float() < this.switchChance;
    this.#nowMs = Math.max(this.#nowMs, isEarly ? endMs - timeoutMs / 2 : endMs);
    return isEarly ? 'ok' : 'timed-out';
  }
}

function runSeed(seed: number): Model {
  const random = new SeededRandom(`schedule/${seed}`);
  const model = new Model(`model/${seed}`, seed % 2 === 0);
  const oddChance = [0.02, 0.1, 0.3][seed % 3]!;
  const odd = ['write', 'slow', 'large'] as const;
  model.chooseKind = () => (random.float() < oddChance ? odd[random.integer(3)]! : 'read');
  model.switchChance = 0.01 + random.float() * 0.4;
  for (let step = 0; step < 400; step++) model.step(random.float() < 0.6 ? 'application' : 'node');
  return model;
}

function expectAllDeliveredInOrder(model: Model, seed: number): void {
  model.drain();
  const { sent, run, responded, received } = model;
  expect({ seed, run, received, count: received.length }).toEqual({
    seed,
    run: sent,
    received: responded,
    count: sent.length,
  });
}

describe('under seeded schedules', () => {
  test('each call and each response arrives once and in order, and no read misses an acknowledged write', () => {
    const totals = { answered: 0, withdrawn: 0, abandoned: 0 };
    for (let seed = 0; seed < 600; seed++) {
      const model = runSeed(seed);
      expectAllDeliveredInOrder(model, seed);
      for (const path of ['answered', 'withdrawn', 'abandoned'] as const) totals[path] += model.counts[path];
    }
    for (const count of Object.values(totals)) expect(count).toBeGreaterThan(100);
  });

  test('a node that hangs blocks the application at most once, and gets all calls when it resumes', () => {
    let held = 0;
    for (let seed = 0; seed < 200; seed++) {
      const model = new Model(`hang/${seed}`, seed % 2 === 0);
      model.switchChance = 0.05;
      for (let reads = 0; reads < seed % 5; reads++) model.request(['read']);
      const { counts } = model;
      const before = counts.withdrawn + counts.abandoned;
      model.isNodeHung = true;
      for (let reads = 0; reads < 10; reads++) model.step('application', () => model.send(['read']));
      const holds = counts.withdrawn + counts.abandoned - before;
      expect(holds).toBeLessThanOrEqual(1);
      held += holds;
      model.isNodeHung = false;
      expectAllDeliveredInOrder(model, seed);
    }
    expect(held).toBeGreaterThan(20);
  });
});

describe('with one caller', () => {
  function repeat(work: (model: Model) => void): Model['counts'] {
    const model = new Model('one caller', false);
    for (let round = 0; round < 1000; round++) work(model);
    return model.counts;
  }

  test('a loop of reads needs no messages after its first two', () => {
    expect(repeat((model) => model.request(['read'])).answered).toBe(998);
  });

  test.each<[string, (model: Model) => void]>([
    ['reads that are milliseconds apart', (model) => model.request(['read'], 2)],
    ['writes', (model) => model.request(['write'])],
    [
      'reads that alternate with writes',
      (model) => {
        model.request(['read']);
        model.request(['write']);
      },
    ],
  ])('neither thread waits for %s', (_, work) => {
    expect(repeat(work)).toMatchObject({ applicationWaits: 0, nodeWaits: 0 });
  });

  test('the node rarely listens if each sequence ends after two reads', () => {
    const { nodeWaits } = repeat((model) => {
      model.request(['read']);
      model.request(['read']);
      model.drain();
      model.request(['write']);
    });
    expect(nodeWaits).toBeLessThan(20);
  });

  test.each(['slow', 'large'] as const)('the application rarely waits if all responses are %s', (kind) => {
    expect(repeat((model) => model.request([kind])).applicationWaits).toBeLessThan(20);
  });
});

test('a spin ends although the clock stands still', () => {
  const wait = vi.fn(() => 'timed-out' as const);
  const { load, store, compareExchange, notify } = Atomics;
  const thread = { load, store, compareExchange, notify, wait, monotonicMs: () => 0, maySpin: true };
  new Mailbox(createMailboxMemory()!, thread).waitWhile(CLOSED);
  expect(wait).toHaveBeenCalledOnce();
});

test('a thread that may not wait gets no mailbox', () => {
  using _ = vi.spyOn(Atomics, 'wait').mockImplementation(() => {
    throw new TypeError('Atomics.wait cannot be called in this context');
  });
  expect(createMailboxMemory()).toBeUndefined();
});
