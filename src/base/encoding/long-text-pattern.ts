/** Matches a character class or an escape in the source of a regular expression, and a `+` that follows it. */
const ATOM = /(\[(?:\\.|[^\]\\])*\]|\\.)(\+)?/g;

/**
 * Returns an equivalent expression that is safe for texts of many megabytes. Once a process has compiled many expressions, V8
 * stops optimizing them. `\d+` then needs stack for each character and throws a `RangeError`, whereas `\d\d*` needs none.
 */
export function forLongText({ source, flags }: RegExp): RegExp {
  const starred = source.replace(ATOM, (whole, atom: string, plus: string | undefined) =>
    plus === undefined ? whole : `${atom}${atom}*`,
  );
  return new RegExp(starred, flags);
}
