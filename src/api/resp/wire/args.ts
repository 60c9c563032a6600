/** Parses command arguments, for commands that are not on the hot path. */

/** Returns the argument in lower case, since options and subcommands are case-insensitive. */
export function lower(arg: Buffer | undefined): string {
  return arg === undefined ? '' : arg.toString('latin1').toLowerCase();
}

/** A decimal integer in Redis's strict form; undefined when it is not one, or not a safe integer. */
export function parseIntegerArg(arg: Buffer | undefined): number | undefined {
  if (arg === undefined || arg.length === 0 || arg.length > 17) return undefined;
  const text = arg.toString('latin1');
  if (!/^(0|-?[1-9][0-9]*)$/.test(text)) return undefined;
  const value = Number(text);
  return Number.isSafeInteger(value) ? value : undefined;
}

/** A bulk string of text. */
export function bulk(text: string): Buffer {
  return Buffer.from(text, 'utf8');
}
