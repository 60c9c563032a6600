/**
 * Converts an error that is not in the registry to a `QuoinError`. It is reported as a defect, unless reinstalling Quoin would
 * fix it.
 */
import { asError, QuoinError } from './errors.js';

/** The message of `node-gyp-build`, which finds the binaries of packages. */
const NO_BINARY = /No native build was found/;

/** `doing` describes what failed, and is prepended to the message. */
export function unexpectedError(thrown: unknown, doing = ''): QuoinError {
  if (thrown instanceof QuoinError) return thrown;
  const error = asError(thrown);
  const message = `${doing}${error.message}`;
  if (!NO_BINARY.test(error.message)) return new QuoinError('INTERNAL', message, { cause: error });
  return new QuoinError('PACKAGE_MISSING', message, {
    cause: error,
    remedy:
      'Install Quoin again with its optional packages (without --omit=optional), on the machine that runs it: they bring the binaries for its system and processor.',
  });
}
