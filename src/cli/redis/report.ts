/** The warnings of an import or export, and the keys that it cannot copy. */
import { QuoinError } from '../../base/errors.js';
import { visibleLine } from '../../base/visible-text.js';
import { formatKeyCount } from '../backup/progress.js';
import { type CliIo, printLine } from '../io.js';
import { quoteKey } from './key-reader.js';

/** Further warnings are dropped. */
const MAX_WARNINGS = 1000;

/** Returns a function that prints each distinct warning once. */
export function createWarner(io: CliIo): (text: string) => void {
  const printed = new Set<string>();
  return (text) => {
    if (printed.has(text) || printed.size >= MAX_WARNINGS) return;
    printed.add(text);
    // On a terminal the progress line has to be cleared first.
    printLine(io.stderr, `${io.interactive ? '\r\u001b[K' : ''}warning: ${visibleLine(text)}`);
  };
}

export interface SkipPolicy {
  /** Whether keys that cannot be copied are left out with a warning. Otherwise they are an error. */
  readonly skipsUnsupported: boolean;
  readonly warn: (text: string) => void;
}

/** Counts the keys that cannot be copied, by the reason. */
export class UnsupportedKeys {
  count = 0;
  #lacksBucket = false;
  readonly #byReason = new Map<string, { count: number; readonly example: string }>();

  /** `reason` completes "3 keys …". */
  add(reason: string, key: Buffer): void {
    const entry = this.#byReason.get(reason) ?? { count: 0, example: quoteKey(key) };
    this.#byReason.set(reason, entry);
    entry.count++;
    this.count++;
  }

  addWithoutBucket(database: number, key: Buffer): void {
    this.#lacksBucket = true;
    this.add(`of database ${database}, for which there is no bucket`, key);
  }

  /** Warns of the keys, or throws if they may not be left out. `outcome` says what has been written so far. */
  enforce(policy: SkipPolicy, outcome: string): void {
    const reasons = [...this.#byReason].map(
      ([reason, { count, example }]) =>
        `${formatKeyCount(count)} ${reason} (${count > 1 ? 'such as ' : ''}${example})`,
    );
    if (policy.skipsUnsupported) for (const reason of reasons) policy.warn(`leaving out ${reason}`);
    else if (reasons.length > 0) {
      const buckets =
        'Name a bucket for each database with --bucket DATABASE=NAME, or start a cluster with quoin up --preset redis. ';
      throw new QuoinError('NOT_SUPPORTED', `cannot import ${reasons.join(', ')}; ${outcome}`, {
        remedy: `${this.#lacksBucket ? buckets : ''}With --skip-unsupported these keys are left out.`,
      });
    }
  }
}
