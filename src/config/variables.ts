/**
 * Environment variables in a configuration file: a value that is exactly `${NAME}` is replaced, and every other `$` stays.
 *
 * Invariants:
 * - the content of a variable is text, which is neither parsed as YAML nor expanded again;
 * - no issue shows that content, because it is often a secret.
 */
import { formatPath, type Path } from './document.js';
import type { ConfigIssue } from './issues.js';

const VARIABLE = /^\$\{([A-Za-z_]\w*)\}$/;
/** Paths have variables in any position, and depend on the files that exist, so `cli/start/paths.ts` expands them. */
const PATH_KEY = /^(node\.dataDir|storage\.mirrorDir|security\.(audit|tls\.(cert|key|ca|authority)))$/;
/** No key of the schema lies deeper. The limit ends the cycles that aliases can form. */
const MAX_DEPTH = 5;

/** Shells, Compose, Kubernetes, templates and Windows replace these: `$NAME`, `${NAME:-a}`, `$(NAME)`, `{{ name }}`, `%NAME%`. */
const LOOKS_LIKE_VARIABLE = /\$[A-Za-z_{(]|\{\{|%[A-Za-z_]\w*%/;
/** Paths have their own rules for `$NAME` and `${NAME}`. */
const LOOKS_LIKE_VARIABLE_IN_PATH = /\$\(|\{\{|%[A-Za-z_]\w*%/;

/** Returns the keys whose values still look like variables. `value` must not have secrets, in which a `$` means nothing. */
export function findUnexpandedKeys(value: unknown, path: Path = []): string[] {
  if (typeof value === 'object' && value !== null)
    return Object.entries(value).flatMap(([key, item]) =>
      findUnexpandedKeys(item, [...path, Array.isArray(value) ? Number(key) : key]),
    );
  const key = formatPath(path);
  const pattern = PATH_KEY.test(key) ? LOOKS_LIKE_VARIABLE_IN_PATH : LOOKS_LIKE_VARIABLE;
  return typeof value === 'string' && pattern.test(value) ? [key] : [];
}

function checkContent(content: unknown): string | undefined {
  if (typeof content !== 'string') return 'is not set';
  if (content.trim() === '') return 'is empty';
  return /[\r\n]/.test(content) ? 'contains a line break' : undefined;
}

/** Returns a copy of a file's value with its variables replaced, and an issue for each one that cannot be used. */
export function expandVariables(written: unknown): {
  readonly value: unknown;
  readonly issues: readonly ConfigIssue[];
} {
  const issues: ConfigIssue[] = [];
  const expand = (value: unknown, path: Path): unknown => {
    if (path.length > MAX_DEPTH) return value;
    if (Array.isArray(value)) return value.map((item, index) => expand(item, [...path, index]));
    if (typeof value === 'object' && value !== null)
      return Object.fromEntries(
        Object.entries(value).map(([key, item]) => [key, expand(item, [...path, key])]),
      );
    const name = typeof value === 'string' ? VARIABLE.exec(value)?.[1] : undefined;
    if (name === undefined || PATH_KEY.test(formatPath(path))) return value;
    const content = process.env[name];
    const problem = checkContent(content);
    if (problem !== undefined) issues.push({ path, message: `the environment variable ${name} ${problem}` });
    return content;
  };
  return { value: expand(written, []), issues };
}
