/** The interface of one benchmark, which is measured, stored and shown independently. To add one, add a line to `parts.ts`. */
import type { Plot } from '../support/plot.js';
import type { SystemName } from '../systems/system.js';
import type { ComparedProgram } from '../systems/versions.js';
import type { Table } from './table.js';
import type { CompareOptions } from './types.js';

/** The context in which a benchmark runs. */
export interface Run {
  readonly options: CompareOptions;
  /** Prints a progress line. */
  readonly say: (line: string) => void;
  /** Stores figures by the name of their part at once, so that none is lost when the run is interrupted. */
  readonly keep?: (figures: Readonly<Record<string, unknown>>) => void;
  /** Runs one step. A failure is reported at the end and does not stop the other steps. */
  readonly attempt: (what: string, work: () => Promise<void>) => Promise<void>;
}

export interface Part<Figures = unknown> {
  readonly name: string;
  /** The systems that it measures if `--systems` has them. It needs their packages. */
  readonly systems?: readonly SystemName[];
  /** The programs whose versions are stored with its figures. */
  readonly peers?: readonly ComparedProgram[];
  /** Further Debian packages that it needs. */
  packages?(options: CompareOptions): readonly string[];
  /** Returns why the part is left out on this machine, if it is. That is not a failure, and its stored results stay. */
  findReasonToSkip?(options: CompareOptions): string | undefined;
  /** `Stats` are stored as JSON. */
  measure(run: Run): Promise<Figures>;
  tables(figures: Figures): readonly Table[];
  /** Returns the plots, keyed by their file name in `docs/images`. */
  plots?(figures: Figures): Readonly<Record<string, Plot>>;
}
