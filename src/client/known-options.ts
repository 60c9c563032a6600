/**
 * Reports unknown options. JavaScript has no compiler to catch a misspelled name, and `{ ttl: 5000 }` instead of `{ ttlMs:
 * 5000 }` would write a key that never expires. The handles of `Quoin` are *strict*, and throw WRONG_ARGUMENTS. Others only warn,
 * because working programs must keep working.
 */
import { QuoinError } from '../base/errors.js';
import { findNearestWord } from '../base/suggestion.js';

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

export function emitProcessWarning(message: string): void {
  const runtime: { readonly process?: Partial<NodeJS.Process> } = globalThis;
  if (runtime.process?.emitWarning === undefined) console.warn(message);
  else runtime.process.emitWarning(message, 'QuoinWarning');
}

/** Calls a hook of the application at once. No caller awaits it, so its exception or rejection would end the process. */
export function callHook(hook: () => unknown, onFailure: (error: unknown) => void): void {
  new Promise((resolve) => resolve(hook())).catch(onFailure);
}

function reportOption(message: string, isStrict: boolean): void {
  if (isStrict) throw new QuoinError('WRONG_ARGUMENTS', message);
  warn(message);
}

export class KnownOptions<Options extends object> {
  readonly #owner: string;
  readonly #names: ReadonlySet<string>;

  /** `owner` names the function or object that takes the options, for use in messages. */
  constructor(owner: string, names: Readonly<Record<keyof Options, true>>) {
    this.#owner = owner;
    this.#names = new Set(Object.keys(names));
  }

  check(options: object | undefined, isStrict = false): void {
    if (options === undefined || options === null) return;
    if (typeof options !== 'object') {
      reportOption(
        `${this.#owner}: options must be an object; the ${typeof options} in their place has no effect`,
        isStrict,
      );
      return;
    }
    for (const name of Object.keys(options)) {
      if (this.#names.has(name)) continue;
      const known = [...this.#names];
      // The names of durations end in their unit, which is easy to forget.
      const near = this.#names.has(`${name}Ms`) ? `${name}Ms` : findNearestWord(name, known);
      const hint = near === undefined ? `known are ${known.join(', ')}` : `did you mean ${near}?`;
      reportOption(
        `${this.#owner}: the option ${name} is unknown${isStrict ? '' : ' and has no effect'}; ${hint}`,
        isStrict,
      );
    }
  }

  /** Also reports options that only the owner's other methods have. */
  checkFor(method: string, used: readonly string[], options: object | undefined, isStrict = false): void {
    this.check(options, isStrict);
    if (typeof options !== 'object' || options === null) return;
    for (const name of Object.keys(options))
      if (!used.includes(name) && this.#names.has(name) && Reflect.get(options, name) !== undefined)
        reportOption(`${this.#owner}: the option ${name} has no effect on ${method}`, isStrict);
  }
}
