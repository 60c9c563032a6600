/** A member that lags leads only when no other one can. */
import type { NodeId } from './log-core.js';
import type { LogCoreOptions } from './log-core-options.js';

/** Returns the candidates that do not lag, or all of them if all do. */
export function preferUpToDate(
  candidates: readonly NodeId[],
  lag: Pick<LogCoreOptions, 'isLagging'>,
): readonly NodeId[] {
  const upToDate = candidates.filter((member) => lag.isLagging?.(member) !== true);
  return upToDate.length > 0 ? upToDate : candidates;
}
