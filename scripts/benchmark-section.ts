/**
 * A section of a page that is written from the results of the benchmarks. It states its method, and may say what follows from its
 * figures, one sentence a line. A sentence that depends on the figures is computed from them.
 */
import type { Part } from '../bench/compare/part.js';
import type { Table } from '../bench/compare/table.js';
import type { Plot } from '../bench/support/plot.js';

export interface SectionText {
  readonly heading: string;
  readonly method: readonly string[];
  /** These sentences hold for any figures, and follow the computed ones. */
  readonly conclusion?: readonly string[];
}

export interface Presentation {
  readonly tables: readonly Table[];
  readonly plots?: Readonly<Record<string, Plot>> | undefined;
  readonly conclusion?: readonly string[];
}

export interface Section extends SectionText {
  /** The names of the stored results that it shows. */
  readonly results: readonly string[];
  /** Receives the figures of those results that exist, by name. */
  readonly present: (figures: Readonly<Record<string, unknown>>) => Presentation;
}

/** Returns the section with the tables and plots of one part. */
export function describePart<Figures>(part: Part<Figures>, text: SectionText): Section {
  return {
    ...text,
    results: [part.name],
    present: (stored) => {
      const figures = stored[part.name] as Figures;
      return { tables: part.tables(figures), plots: part.plots?.(figures) };
    },
  };
}
