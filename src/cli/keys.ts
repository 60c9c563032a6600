/**
 * Keys and values on the command line. Arguments reach a program as text, so keys that are not text are typed and printed in
 * base64 with `--base64`. In JSON, keys and values are text if they are valid UTF-8, else `{"base64"}`.
 */
import { isUtf8 } from 'node:buffer';
import type { Command } from 'commander';
import { quoteBytes } from '../api/quoted-bytes.js';
import { QuoinError } from '../base/errors.js';
import { isVisibleLine } from '../base/visible-text.js';

export interface KeyOptions {
  readonly base64?: boolean;
}

export function withKeys(command: Command): Command {
  return command.option('--base64', 'keys are given and printed in base64, for those that are not text');
}

/**
 * Returns the typed key. Node.js replaces bytes that are not valid UTF-8, and the result would be another key, so such keys are
 * refused.
 */
export function parseKeyArgument(text: string, { base64 }: KeyOptions): Buffer {
  if (base64 === true) {
    const key = Buffer.from(text, 'base64');
    const isWhole = key.toString('base64').replace(/(?<!=)=+$/, '') === text.replace(/(?<!=)=+$/, '');
    if (!isWhole) throw new QuoinError('USAGE', `'${text}' is not valid base64`);
    return key;
  }
  if (text.includes('\uFFFD'))
    throw new QuoinError('USAGE', `'${text}' is not valid UTF-8; give the key in base64 with --base64`);
  return Buffer.from(text);
}

/** Represents bytes in JSON. */
export function jsonValue(bytes: Buffer): string | { readonly base64: string } {
  return isUtf8(bytes) ? bytes.toString('utf8') : { base64: bytes.toString('base64') };
}

/** Returns a key for a line of its own: unchanged, or quoted when it would break the line. */
export function formatKeyLine(key: Buffer, { base64 }: KeyOptions): string | Buffer {
  if (base64 === true) return key.toString('base64');
  return isVisibleLine(key.toString('utf8')) ? key : quoteBytes(key);
}
