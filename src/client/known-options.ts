/**
 * Rejects unknown options. JavaScript has no compiler to catch a misspelled name, and `{ ttl: 5000 }` instead of `{ ttlMs:
 * 5000 }` would write a key that never expires.
 */
import { asError, QuoinError } from '../base/errors.js';
import { findNearestWord } from '../base/suggestion.js';
import { isVisibleLine, visibleLine } from '../base/visible-text.js';

const WARNING_NAME = 'QuoinWarning';
/** Each warning is emitted once per process, up to this many distinct warnings. */
const MAX_WARNINGS = 100;
/** The simulator empties this for each run. */
export const EMITTED_WARNINGS = new Set<string>();

/** Emits a process warning, once for each message. */
export function warn(message: string): void {
  if (EMITTED_WARNINGS.has(message) || EMITTED_WARNINGS.size === MAX_WARNINGS) return;
  EMITTED_WARNINGS.add(message);
  emitProcessWarning(message);
}

/** Keys, ids and the messages of errors may come from an application's users, so a warning is escaped to stay on its line. */
export function emitProcessWarning(message: string): void {
  emitEscaped(visibleLine(message));
}

/** Emits an error of the application as it is, unless its text needs escapes. Then it becomes the warning's `cause`. */
export function emitErrorWarning(thrown: unknown): void {
  const error = asError(thrown);
  const { code, detail } = error as { readonly code?: unknown; readonly detail?: unknown };
  // Node.js prints these fields too.
  const fields = [code, detail].filter((field) => typeof field === 'string');
  if (isVisibleLine(String(error)) && detail === undefined && fields.every(isVisibleLine)) emitEscaped(error);
  else {
    const warning = new Error(visibleLine([String(error), ...fields].join('; ')), { cause: error });
    emitEscaped(Object.assign(warning, { name: WARNING_NAME }));
  }
}

function emitEscaped(warning: string | Error): void {
  const runtime: { readonly process?: Partial<NodeJS.Process> } = globalThis;
  if (runtime.process?.emitWarning === undefined) console.warn(String(warning));
  else if (typeof warning === 'string') runtime.process.emitWarning(warning, WARNING_NAME);
  else runtime.process.emitWarning(warning);
}

/** Calls a hook of the application at once. No caller awaits it, so its exception or rejection would end the process. */
export function callHook(hook: () => unknown, onFailure: (error: unknown) => void): void {
  new Promise((resolve) => resolve(hook())).catch(onFailure);
}

/** A held lock is `{ signal, token }`, and the run of a schedule also has its `time`. Both are valid wherever a `signal` is. */
export function isFieldOfHeldLock(name: string, options: object): boolean {
  return name === 'token' || (name === 'time' && 'token' in options && 'signal' in options);
}

export class KnownOptions<Options extends object> {
  readonly #owner: string;
  readonly #names: ReadonlySet<string>;

  /** `owner` names the function or object that takes the options, for use in messages. */
  constructor(owner: string, names: Readonly<Record<keyof Options, true>>) {
    this.#owner = owner;
    this.#names = new Set(Object.keys(names));
  }

  /** Throws WRONG_ARGUMENTS. The error suggests only names that are `offered`. */
  check(options: object | undefined, offered: Iterable<string> = this.#names): void {
    if (options === undefined || options === null) return;
    if (typeof options !== 'object') this.#reject(`options must be an object, not a ${typeof options}`);
    for (const name of Object.keys(options)) {
      if (this.#names.has(name) || (this.#names.has('signal') && isFieldOfHeldLock(name, options))) continue;
      const known = [...offered];
      // The names of durations end in their unit, which is easy to forget.
      const near = known.includes(`${name}Ms`) ? `${name}Ms` : findNearestWord(name, known);
      const hint = near === undefined ? `known are ${known.join(', ')}` : `did you mean ${near}?`;
      this.#reject(`the option ${name} is unknown; ${hint}`);
    }
  }

  /** Also rejects options that only the owner's other methods have. */
  checkFor(method: string, used: readonly string[], options: object | undefined): void {
    this.check(options, used);
    if (options === undefined || options === null) return;
    for (const name of Object.keys(options)) {
      if (used.includes(name) || Reflect.get(options, name) === undefined) continue;
      if (!(used.includes('signal') && isFieldOfHeldLock(name, options)))
        this.#reject(`the option ${name} has no effect on ${method}`);
    }
  }

  #reject(problem: string): never {
    throw new QuoinError('WRONG_ARGUMENTS', `${this.#owner}: ${problem}`);
  }
}
