/** Parses the option `--skip-command`. */
import { QuoinError } from '../../base/errors.js';
import { isCommandLocation } from '../../store/machine/skipped-commands.js';

export function parseSkippedCommands(
  positions: readonly string[] | undefined,
): ReadonlySet<string> | undefined {
  const wrong = positions?.find((position) => !isCommandLocation(position));
  if (wrong !== undefined)
    throw new QuoinError(
      'USAGE',
      `--skip-command ${wrong}: must be log:index:position, as in the error that names the command`,
    );
  return positions && new Set(positions);
}
