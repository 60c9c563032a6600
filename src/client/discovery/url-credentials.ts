/**
 * Helpers for user-typed URLs with credentials before the host. A `/`, `?` or `#` ends the host part of a URL, so a password that
 * contains one is cut there: the user name is parsed as the host, and the rest as a path.
 *
 * Invariant: no error message repeats anything that may be part of a password.
 */

/** The hint that tells the user how to escape these characters. */
export const ENCODED_LOGIN =
  "in the user and password of a URL write %2F for '/', %3F for '?', %23 for '#', %5C for '\\' and %2C for ','";

/**
 * Returns whether an unescaped character ends the host part inside the credentials. No path, query or fragment of Quoin's URLs
 * has an `@`.
 */
export function isLoginCut(text: string): boolean {
  const [, scheme = '', rest = ''] = /^([a-z][a-z0-9+.-]*:\/\/)?(.*)$/is.exec(text) ?? [];
  // In HTTP URLs a backslash counts as a slash.
  const end = rest.search(/^https?:/i.test(scheme) ? /[/?#\\]/ : /[/?#]/);
  return end >= 0 && rest.includes('@', end);
}

/** Strips the credentials, which are everything before the last `@`, for use in error messages. */
export function withoutLogin(text: string): string {
  return text.replace(/^([a-z][a-z0-9+.-]*:\/\/)?.*@/is, '$1');
}
