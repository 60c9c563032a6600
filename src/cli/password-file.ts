/**
 * Reads a password from a file of one line, without the line end. The file may have any encoding that a configuration file may
 * have. Content that could be read as a different password than intended is refused.
 */
import { decodeText } from '../base/encoding/text.js';
import { QuoinError } from '../base/errors.js';

/** `source` is the origin of the bytes, for messages. Throws USAGE with a message that contains no part of the password. */
export function parsePassword(bytes: Buffer, source: string): string {
  const refuse = (problem: string, remedy: string): never => {
    throw new QuoinError('USAGE', `${source}: ${problem}`, { remedy });
  };
  let text: string;
  try {
    text = decodeText(bytes, source);
  } catch (cause) {
    if (!(cause instanceof QuoinError)) throw cause;
    throw new QuoinError('USAGE', cause.message, { cause, remedy: cause.remedy });
  }
  const password = text.replace(/(?<![\r\n])[\r\n]+$/, '');
  if (password === '') throw new QuoinError('USAGE', `${source}: the password is empty`);
  if (/[\r\n]/.test(password))
    return refuse('a password is one line, and there are several', 'Remove the others.');
  if (/^[\s\p{Cf}]|[\s\p{Cf}]$/u.test(password))
    return refuse('the password begins or ends with a blank', 'Remove the blank.');
  if (/[^\P{Cc}\t]/u.test(password))
    return refuse('the password has control characters', 'Save the file as plain text.');
  return password;
}
