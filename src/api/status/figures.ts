/** Formats numbers, sizes and durations for display. */
import bytes from 'bytes';

/** Formats a number with at most three significant digits and no trailing zeros. */
function short(value: number): string {
  return Number(value.toPrecision(3)).toLocaleString('en', { maximumFractionDigits: 2, useGrouping: false });
}

/** As in the configuration, 1 kB has 1024 bytes. */
export function formatBytes(sizeBytes: number | undefined): string {
  const text = bytes.format(Math.round(sizeBytes ?? Number.NaN), { decimalPlaces: 1, unitSeparator: ' ' });
  return text?.replace('KB', 'kB') ?? '–';
}

export function formatCount(count: number | undefined): string {
  if (count === undefined || !Number.isFinite(count)) return '–';
  if (count >= 999_500) return `${short(count / 1_000_000)} M`;
  if (count >= 9_995) return `${short(count / 1000)} k`;
  return count >= 100 ? String(Math.round(count)) : short(count);
}

export function formatMs(durationMs: number | null | undefined): string {
  if (durationMs === undefined || durationMs === null) return '–';
  return durationMs >= 999.5 ? `${short(durationMs / 1000)} s` : `${short(durationMs)} ms`;
}

/** Formats an age in its two largest units, such as `3 d 4 h`. */
export function formatAge(ageMs: number): string {
  let seconds = Math.max(0, Math.round(ageMs / 1000));
  const parts: string[] = [];
  for (const [unit, length] of [
    ['d', 86_400],
    ['h', 3600],
    ['min', 60],
    ['s', 1],
  ] as const) {
    const count = Math.floor(seconds / length);
    seconds -= count * length;
    if (count > 0 || (unit === 's' && parts.length === 0)) parts.push(`${count} ${unit}`);
    else if (parts.length > 0) break;
  }
  return parts.slice(0, 2).join(' ');
}

export function plural(count: number, what: string): string {
  return `${count} ${what}${count === 1 ? '' : 's'}`;
}
