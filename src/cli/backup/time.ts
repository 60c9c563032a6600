/** Parses a moment as users type it: `2026-12-20 14:03:07`, `2026-12-20T14:03+01:00`. */
import { InvalidArgumentError } from 'commander';
import * as z from 'zod';

const MOMENT = z.iso.datetime({ offset: true });

/** Returns milliseconds since 1970, in UTC unless the text has an offset, or undefined when the text is not a valid time. */
export function parseMoment(text: string): number | undefined {
  // Quoin prints times with a space and `UTC`, and people leave the seconds out.
  const [, date, minute, second = ':00', offset = 'Z'] =
    /^(\S{10})[T ](\d\d:\d\d)(:[\d.]+)?(?: ?(?:UTC|(\S+)))?$/.exec(text.trim()) ?? [];
  const { data } = MOMENT.safeParse(`${date}T${minute}${second}${offset}`);
  return data === undefined ? undefined : Date.parse(data);
}

export function momentOption(text: string): number {
  const atMs = parseMoment(text);
  if (atMs === undefined)
    throw new InvalidArgumentError(
      "It must be a date and a time such as '2026-12-20 14:03:07' (UTC) or 2026-12-20T14:03:07+01:00.",
    );
  return atMs;
}
