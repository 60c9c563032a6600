/**
 * Reads a password from a file of one line, without the line end. The file may have any encoding that a configuration file may
 * have. Content that could be read as a different password than intended is refused.
 */
import { QuoinError } from '../base/errors.js';
import { decodeText } from '../config/index.js';

/** Earlier versions used the bytes of such files unchanged, which gave a password that cannot be typed. */
const SET_AGAIN =
  'A user whose password came from this file needs it set again: quoin user add NAME --replace.';

/** `source` is the origin of the bytes, for messages. Throws USAGE with a message that contains no part of the password. */
export function parsePassword(bytes: Buffer, source: string): string {
  const refuse = (problem: string, remedy: string): never => {
    throw new QuoinError('USAGE', `${source}: ${problem}`, { remedy: `${remedy} ${SET_AGAIN}` });
  };
  let text: string;
  try {
    text = decodeText(bytes, source);
  } catch (cause) {
    if (!(cause instanceof QuoinError)) throw cause;
    throw new QuoinError('USAGE', cause.message, { cause, remedy: `${cause.remedy} ${SET_AGAIN}` });
  }
  const password = text.replace(/^\uFEFF/, '').replace(/(?<![\r\n])[\r\n]+$/, '');
  if (password === '') throw new QuoinError('USAGE', `${source}: the password is empty`);
  if (/[\r\n]/.test(password))
    return refuse('a password is one line, and there are several', 'Remove the others.');
  if (/^[\s\p{Cf}]|[\s\p{Cf}]$/u.test(password))
    return refuse('the password begins or ends with a blank', 'Remove the blank.');
  if (/[^\P{Cc}\t]/u.test(password))
    return refuse('the password has control characters', 'Save the file as plain text.');
  return password;
}
