/** Short forms of the parts that take too long for the run of each release. Each has fewer rows, and results of its own. */
import { footprint } from '../footprint/footprint.js';
import { ranges } from '../ranges/ranges.js';
import { scaleOut } from '../scale-out/scale-out.js';
import { sizes } from '../types/sizes.js';
import type { Part } from './part.js';
import type { CompareOptions } from './types.js';

function shorten<Figures>(
  part: Part<Figures>,
  narrow: (options: CompareOptions) => Partial<CompareOptions>,
): Part<Figures> {
  return {
    ...part,
    name: `${part.name}-brief`,
    measure: (run) => part.measure({ ...run, options: { ...run.options, ...narrow(run.options) } }),
    // The files of the plots belong to the whole part.
    plots: () => ({}),
  };
}

export const briefRanges = shorten(ranges, (options) => ({
  dataTypes: ['list', 'hash'],
  ranges: { ...options.ranges, unionMembers: 0 },
}));

export const briefSizes = shorten(sizes, () => ({ dataTypes: ['hash', 'sorted set'] }));

export const briefFootprint = shorten(footprint, () => ({ dataTypes: ['string', 'hash'] }));

export const briefScaleOut = shorten(scaleOut, (options) => ({
  scaleOut: {
    ...options.scaleOut,
    nodeCounts: options.scaleOut.nodeCounts.filter(
      (_, index, all) => index === 0 || index === all.length - 1,
    ),
    onlyLoad: 'raft',
  },
}));
