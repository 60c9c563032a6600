/** The contract of a part of the benchmarks, which is measured, stored and shown by itself. Another part is a line in `parts.ts`. */
import type { Plot } from '../support/plot.js';
import type { SystemName } from '../systems/system.js';
import type { Table } from './table.js';
import type { CompareOptions } from './types.js';

/** What a part is measured with. */
export interface Run {
  readonly options: CompareOptions;
  /** Prints a line about the progress. */
  readonly say: (line: string) => void;
  /** Does a piece of work. Its failure is reported at the end, and the others are still done. */
  readonly attempt: (what: string, work: () => Promise<void>) => Promise<void>;
}

export interface Part<Figures = unknown> {
  readonly name: string;
  /** The systems that it measures if `--systems` has them. It needs their packages. */
  readonly systems?: readonly SystemName[];
  /** Further Debian packages that it needs. */
  packages?(options: CompareOptions): readonly string[];
  /** Returns why the part is left out on this machine, if it is. That is not a failure, and its stored results stay. */
  findReasonToSkip?(): string | undefined;
  /** `Figures` are stored as JSON. */
  measure(run: Run): Promise<Figures>;
  tables(figures: Figures): readonly Table[];
  /** By the name of their file in `docs/images`. */
  plots?(figures: Figures): Readonly<Record<string, Plot>>;
}
