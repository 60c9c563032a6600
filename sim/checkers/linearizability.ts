/**
 * Decides whether a history is linearizable. It combines Wing and Gong's search ("Testing and verifying concurrent objects",
 * 1993) with Lowe's memory of pairs (set of linearized operations, state) that were already tried ("Testing for linearizability",
 * 2017) and Horn and Kroening's partition by key ("Faster linearizability checking via P-compositionality", 2015), as Porcupine
 * does.
 *
 * An operation that `failed` is left out. A `maybe` may take effect anywhere after its call, or never.
 *
 * Invariant: every verdict 'violation' is proved by an exhaustive search. When the search exceeds its limit the verdict is
 * 'undecided', never 'ok'.
 */
import type { Operation } from '../history.js';
import { isResultValid, nextState, type RegisterState } from './register-model.js';

export type LinearizabilityResult =
  | { readonly ok: true }
  | {
      readonly ok: false;
      readonly kind: 'violation' | 'undecided';
      readonly key: string;
      /** Explanation for users: the first answer that cannot be explained, with the operations around it. */
      readonly explanation: string;
      /** The operation whose answer cannot be explained. */
      readonly culprit: Operation | undefined;
    };

export interface CheckOptions {
  /** How many states the search may visit for one key before it gives up. States that need many comparisons count as several. */
  readonly maxStates?: number;
}

const DEFAULT_MAX_STATES = 3_000_000;
/** Operations named in an explanation. */
const MAX_EXPLAINED = 12;

/** Checks the history of each key separately. */
export function checkHistory(
  history: readonly Operation[],
  options: CheckOptions = {},
): LinearizabilityResult {
  const maxStates = options.maxStates ?? DEFAULT_MAX_STATES;
  const byKey = new Map<string, Operation[]>();
  for (const operation of history) {
    if (operation.outcome === 'failed') continue;
    const operations = byKey.get(operation.key);
    if (operations === undefined) byKey.set(operation.key, [operation]);
    else operations.push(operation);
  }
  for (const [key, operations] of byKey) {
    const verdict = search(operations, maxStates);
    if (verdict === 'ok') continue;
    if (verdict === 'undecided')
      return {
        ok: false,
        kind: 'undecided',
        key,
        // A history of real processes cannot be replayed, so all of it is shown.
        explanation: [
          `key ${key}: ${operations.length} operations need more than ${maxStates} states`,
          ...operations.map(describeOperation),
        ].join('\n'),
        culprit: undefined,
      };
    const culprit = firstUnexplained(operations, maxStates);
    return { ok: false, kind: 'violation', key, explanation: explain(key, operations, culprit), culprit };
  }
  return { ok: true };
}

/** A call or a return in the doubly linked list from which the search removes operations. */
class ListNode {
  readonly operation: Operation;
  readonly position: number;
  readonly isCall: boolean;
  matching: ListNode | undefined;
  next: ListNode | undefined;
  previous: ListNode | undefined;

  constructor(operation: Operation, position: number, isCall: boolean) {
    this.operation = operation;
    this.position = position;
    this.isCall = isCall;
  }
}

function buildList(operations: readonly Operation[]): ListNode {
  const nodes: { readonly at: number; readonly node: ListNode }[] = [];
  operations.forEach((operation, position) => {
    const call = new ListNode(operation, position, true);
    nodes.push({ at: operation.calledAt, node: call });
    if (operation.outcome !== 'ok') return;
    const end = new ListNode(operation, position, false);
    call.matching = end;
    nodes.push({ at: operation.returnedAt, node: end });
  });
  nodes.sort((a, b) => a.at - b.at);
  const head = new ListNode(operations[0]!, -1, true);
  let last = head;
  for (const { node } of nodes) {
    last.next = node;
    node.previous = last;
    last = node;
  }
  return head;
}

function unlink(node: ListNode): void {
  node.previous!.next = node.next;
  if (node.next !== undefined) node.next.previous = node.previous;
}

function relink(node: ListNode): void {
  node.previous!.next = node;
  if (node.next !== undefined) node.next.previous = node;
}

function lift(call: ListNode): void {
  unlink(call);
  if (call.matching !== undefined) unlink(call.matching);
}

function unlift(call: ListNode): void {
  if (call.matching !== undefined) relink(call.matching);
  relink(call);
}

/**
 * Decides one key. The first search leaves out indeterminate operations without a trace in any answer. They may not have happened, so
 * an order without them is valid. Only if there is none, the second search considers all operations.
 */
function search(operations: readonly Operation[], maxStates: number): Verdict {
  const traced = operations.filter(
    (operation) => operation.outcome === 'ok' || mayBeObserved(operation, operations),
  );
  if (traced.length < operations.length && searchAll(traced, maxStates) === 'ok') return 'ok';
  return searchAll(operations, maxStates);
}

type Verdict = 'ok' | 'violation' | 'undecided';

/** Returns whether an answer may show the effect of an indeterminate operation. */
function mayBeObserved(indeterminate: Operation, operations: readonly Operation[]): boolean {
  switch (indeterminate.kind) {
    case 'get':
      return false;
    case 'delete':
    case 'increment':
      return true;
    default:
      return operations.some(
        ({ outcome, result, expected }) =>
          (outcome === 'ok' && typeof result === 'string' && result.includes(indeterminate.argument)) ||
          (expected?.includes(indeterminate.argument) ?? false),
      );
  }
}

/** Returns for each indeterminate operation the last earlier one with the same effect, or -1. */
function findTwins(operations: readonly Operation[]): Int32Array {
  const twins = new Int32Array(operations.length).fill(-1);
  const last = new Map<string, number>();
  const inOrder = [...operations.keys()].sort((a, b) => operations[a]!.calledAt - operations[b]!.calledAt);
  for (const position of inOrder) {
    const { outcome, kind, argument, expected } = operations[position]!;
    if (outcome === 'ok') continue;
    const effect = `${kind} ${argument} ${expected === null ? '' : `=${expected}`}`;
    twins[position] = last.get(effect) ?? -1;
    last.set(effect, position);
  }
  return twins;
}

function isPlaced(guesses: bigint, position: number): boolean {
  return position < 0 || ((guesses >> BigInt(position)) & 1n) === 1n;
}

/** The points that a search has reached. One is no better than an equal point that has used only some of its indeterminate operations. */
class VisitedStates {
  size = 0;
  readonly #guessesByState = new Map<string, bigint[]>();

  /** Returns whether the point is worth a visit. `guesses` has a bit for each indeterminate operation that is placed. */
  add(linearized: Uint16Array, guesses: bigint, state: RegisterState): boolean {
    const name = `${String.fromCharCode(...linearized)}${state === null ? '' : `=${state}`}`;
    const earlier = this.#guessesByState.get(name) ?? [];
    if (earlier.some((other) => (other & guesses) === other)) return false;
    this.#guessesByState.set(name, [...earlier.filter((other) => (other & guesses) !== guesses), guesses]);
    // Comparisons count too, because they dominate the time when many operations are indeterminate.
    this.size += 1 + (earlier.length >> 4);
    return true;
  }
}

/** Returns whether an indeterminate operation would erase the one before it, which then need not have been placed. */
function erasesGuess({ kind }: Operation, previous: Operation | undefined): boolean {
  const overwrites = kind === 'set' || kind === 'get-and-set' || kind === 'delete';
  return overwrites && previous !== undefined && previous.outcome !== 'ok';
}

function searchAll(operations: readonly Operation[], maxStates: number): Verdict {
  let unexplained = 0;
  for (const operation of operations) if (operation.outcome === 'ok') unexplained++;
  if (unexplained === 0) return 'ok';
  const head = buildList(operations);
  const twins = findTwins(operations);
  const linearized = new Uint16Array((operations.length + 15) >> 4);
  let guesses = 0n;
  const toggle = ({ operation, position }: ListNode): void => {
    if (operation.outcome === 'ok') linearized[position >> 4]! ^= 1 << (position & 15);
    else guesses ^= 1n << BigInt(position);
  };
  const seen = new VisitedStates();
  const calls: ListNode[] = [];
  const states: RegisterState[] = [];
  let state: RegisterState = null;
  let node = head.next;
  // Operations with a known answer are tried first, because placing an indeterminate one is a guess.
  let guessing = false;
  while (unexplained > 0) {
    if (node?.isCall) {
      const operation = node.operation;
      const known = operation.outcome === 'ok';
      const next = nextState(state, operation);
      const position = node.position;
      // A 'maybe' that changes nothing need not be placed. Of equal ones, the first called is placed first.
      const fits = known
        ? isResultValid(state, operation)
        : next !== state &&
          isPlaced(guesses, twins[position]!) &&
          !erasesGuess(operation, calls.at(-1)?.operation);
      if (known !== guessing && fits) {
        toggle(node);
        if (seen.add(linearized, guesses, next)) {
          if (seen.size > maxStates) return 'undecided';
          calls.push(node);
          states.push(state);
          state = next;
          if (known) unexplained--;
          lift(node);
          node = head.next;
          guessing = false;
          continue;
        }
        toggle(node);
      }
      node = node.next;
      continue;
    }
    // No operation explains this return, or answers are unexplained at the end. The search then tries an indeterminate operation, or
    // reverts the last choice.
    if (!guessing) {
      guessing = true;
      node = head.next;
      continue;
    }
    const last = calls.pop();
    if (last === undefined) return 'violation';
    state = states.pop()!;
    guessing = last.operation.outcome !== 'ok';
    if (!guessing) unexplained++;
    toggle(last);
    unlift(last);
    node = last.next;
  }
  return 'ok';
}

/** Returns the history at the moment when `end` returned, without later calls, and with later returns unknown. */
function prefixUpTo(operations: readonly Operation[], endAt: number): Operation[] {
  return operations
    .filter((operation) => operation.calledAt <= endAt)
    .map((operation) =>
      operation.outcome === 'ok' && operation.returnedAt > endAt
        ? { ...operation, outcome: 'maybe' as const, returnedAt: Number.POSITIVE_INFINITY }
        : operation,
    );
}

/** Every prefix of a linearizable history is linearizable, so bisection finds the first return that breaks it. */
function firstUnexplained(operations: readonly Operation[], maxStates: number): Operation | undefined {
  const returns = operations
    .filter((operation) => operation.outcome === 'ok')
    .sort((a, b) => a.returnedAt - b.returnedAt);
  let low = 0;
  let high = returns.length - 1;
  while (low < high) {
    const middle = (low + high) >> 1;
    const verdict = search(prefixUpTo(operations, returns[middle]!.returnedAt), maxStates);
    if (verdict === 'violation') high = middle;
    else low = middle + 1;
  }
  return returns[low];
}

/** Formats one operation as a line. */
function describeOperation(operation: Operation): string {
  const expected = operation.kind === 'compare-and-set' ? `${operation.expected} -> ` : '';
  const until = operation.outcome === 'ok' ? String(operation.returnedAt) : '?';
  const result = operation.outcome === 'ok' ? JSON.stringify(operation.result ?? null) : operation.outcome;
  return `[${operation.calledAt}, ${until}] ${operation.client}: ${operation.kind}(${expected}${operation.argument}) = ${result}`;
}

function explain(key: string, operations: readonly Operation[], culprit: Operation | undefined): string {
  if (culprit === undefined) return `key ${key}: no order of its operations explains their answers`;
  const before = operations.filter(
    (o) => o !== culprit && o.outcome === 'ok' && o.returnedAt < culprit.calledAt,
  );
  const around = operations.filter(
    (o) =>
      o !== culprit &&
      o.calledAt < culprit.returnedAt &&
      !(o.outcome === 'ok' && o.returnedAt < culprit.calledAt),
  );
  const lines = [`key ${key}: no order of operations explains ${describeOperation(culprit)}`];
  const list = (title: string, some: readonly Operation[]): void => {
    if (some.length === 0) return;
    lines.push(`  ${title}:`);
    for (const operation of some.slice(-MAX_EXPLAINED)) lines.push(`    ${describeOperation(operation)}`);
  };
  list(
    'completed before it',
    before.sort((a, b) => a.returnedAt - b.returnedAt),
  );
  list('concurrent with it', around);
  return lines.join('\n');
}
