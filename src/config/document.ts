/**
 * The text of a configuration file with the position of each key, so that every error can name the line, and with the `--set`
 * changes applied on top.
 *
 * Invariants:
 * - the returned value is plain data (no prototype keys, no cycles); the YAML library limits aliases;
 * - scalars stay text as written, because a node may be called 007, 1e3 or null. The schema parses numbers where it expects them.
 */
import {
  type Document,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Node,
  type Pair,
  parseAllDocuments,
  parseDocument,
  visit,
  type YAMLMap,
} from 'yaml';
import { isError, QuoinError } from '../base/errors.js';

const AS_WRITTEN = { schema: 'failsafe', prettyErrors: false, merge: true } as const;

export type Path = readonly (string | number)[];

/** Formats a path like `buckets[0].ttl`. */
export function formatPath(path: Path): string {
  let text = '';
  for (const part of path) text += typeof part === 'number' ? `[${part}]` : text === '' ? part : `.${part}`;
  return text;
}

const SEPARATE = 'Write --- on a line of its own between two documents.';

const QUOTE_VARIABLE = `Between braces or brackets a variable needs quotes: "\${NAME}".`;

/** These tags leave a scalar as it is written. Others, such as `!env` or `!vault`, ask for a conversion that would not happen. */
const PLAIN_TAG = /^(!|tag:yaml\.org,2002:(str|int|float|bool|null|merge))$/;
const UNKNOWN_TAG = `YAML tags are not supported; quote a value that begins with !, and write a variable as \${NAME}`;

const FORBIDDEN_KEYS = new Set(['__proto__', 'constructor', 'prototype']);

/** YAML takes these for letters. Inside a word they may be meant, but in the place of a blank they would change a key or a value. */
const FALSE_BLANK = /(?<=^|[:-]\s*)[\u00a0\u2007\u202f\ufeff]|[\u00a0\u2007\u202f\ufeff](?=$|#)/;

/** The library `yaml` does not know a lone CR as a line end. */
const withLineFeeds = (text: string): string => text.replace(/\r\n?/g, '\n');

/** Parses a file for a command that writes it again. Its scalars stay text, so that a password such as 007 does not become 7. */
export function parseAsWritten(text: string): Document {
  return parseDocument(withLineFeeds(text), AS_WRITTEN);
}

interface Misreading {
  readonly offset: number;
  readonly cause: string;
}

/** Finds the first scalar that YAML would read otherwise than its author means it. */
function findMisreading(text: string, document: Document): Misreading | undefined {
  let found: Misreading | undefined;
  visit(document, {
    Scalar(_key, { tag, type, range }) {
      const [start = 0, end = 0] = range ?? [];
      if (tag !== undefined && !PLAIN_TAG.test(tag)) found ??= { offset: start, cause: UNKNOWN_TAG };
      const blank = type === 'PLAIN' ? FALSE_BLANK.exec(text.slice(start, end)) : null;
      if (blank === null) return;
      const cause =
        blank[0] === '\ufeff'
          ? 'this line has an invisible byte order mark; remove it'
          : 'this line has a no-break space; type a plain space, or quote the value';
      found ??= { offset: start + blank.index, cause };
    },
  });
  return found;
}

export class ConfigurationSource {
  readonly #fileName: string;
  readonly #root: Node | null;
  readonly #lines: LineCounter;
  readonly #overridden: Path[] = [];
  #value: unknown;

  /** Throws CONFIG_INVALID with the line when the document is not valid YAML. */
  private constructor(
    text: string,
    document: Document,
    lines: LineCounter,
    fileName: string,
    isOneOfMany = false,
  ) {
    this.#fileName = fileName;
    this.#lines = lines;
    const misreading = findMisreading(text, document);
    if (misreading !== undefined) {
      const { line } = lines.linePos(misreading.offset);
      throw new QuoinError('CONFIG_INVALID', `${fileName}:${line}: ${misreading.cause}`);
    }
    const error = document.errors[0];
    if (error !== undefined) {
      const line = this.#lines.linePos(error.pos[0]).line;
      const isVariable = text.startsWith('${', error.pos[0] - 1);
      const isJoined = isOneOfMany && error.code === 'DUPLICATE_KEY';
      const remedy = isVariable ? QUOTE_VARIABLE : isJoined ? SEPARATE : undefined;
      const message = `${fileName}:${line}: ${firstLine(error.message)}`;
      throw new QuoinError('CONFIG_INVALID', message, { remedy });
    }
    this.#root = document.contents;
    try {
      this.#value = document.toJS() ?? {};
    } catch (cause) {
      const reason = isError(cause) ? cause.message : String(cause);
      throw new QuoinError('CONFIG_INVALID', `${fileName}: ${firstLine(reason)}`, { cause });
    }
  }

  /** Parses a text that is one document. Throws CONFIG_INVALID with the line when it is not valid YAML. */
  static fromText(written: string, fileName: string): ConfigurationSource {
    const text = withLineFeeds(written);
    const lineCounter = new LineCounter();
    const document = parseDocument(text, { lineCounter, ...AS_WRITTEN });
    return new ConfigurationSource(text, document, lineCounter, fileName);
  }

  /** Parses a text with several documents, separated by `---` lines. Empty documents are skipped. Throws like `fromText`. */
  static listFromText(written: string, fileName: string): ConfigurationSource[] {
    const text = withLineFeeds(written);
    const lineCounter = new LineCounter();
    const parsed = parseAllDocuments(text, { lineCounter, ...AS_WRITTEN });
    return (Array.isArray(parsed) ? parsed : [])
      .map((document) => new ConfigurationSource(text, document, lineCounter, fileName, true))
      .filter(({ value }) => value !== '');
  }

  /** Wraps a configuration that a program gives as a value. Errors name `origin`, and no line. */
  static fromValue(value: unknown, origin: string): ConfigurationSource {
    const source = ConfigurationSource.fromText('', origin);
    source.#value = value;
    return source;
  }

  get fileName(): string {
    return this.#fileName;
  }

  get value(): unknown {
    return this.#value;
  }

  /** Applies one `key=value` on top of the file. The value is YAML, the key a dotted path. */
  override(assignment: string): void {
    const separator = assignment.indexOf('=');
    const key = separator < 0 ? assignment : assignment.slice(0, separator);
    const path = key
      .replace(/\[(\d+)\]/g, '.$1')
      .split('.')
      .map((part) => (/^\d+$/.test(part) ? Number(part) : part));
    if (separator < 1 || path.some((part) => part === '' || FORBIDDEN_KEYS.has(String(part))))
      throw new QuoinError('CONFIG_INVALID', `--set ${key}: must be key=value, such as cluster.replicas=3`);
    const text = assignment.slice(separator + 1);
    const document = parseDocument(text, { ...AS_WRITTEN, logLevel: 'error' });
    const misreading = findMisreading(text, document);
    if (misreading !== undefined) throw new QuoinError('CONFIG_INVALID', `--set ${key}: ${misreading.cause}`);
    let value: unknown;
    try {
      if (document.errors[0] !== undefined) throw document.errors[0];
      value = document.toJS() ?? '';
    } catch (cause) {
      const reason = isError(cause) ? firstLine(cause.message) : String(cause);
      throw new QuoinError('CONFIG_INVALID', `--set ${key}: the value is not valid YAML: ${reason}`, {
        cause,
      });
    }
    this.#value = withValueAt(this.#value, path, 0, value, key);
    this.#overridden.push(path);
  }

  /** Returns where the value at `path`, or the nearest enclosing one, was written: `file:line` or `--set`. */
  locate(path: Path): string {
    for (const overridden of this.#overridden)
      if (overridden.every((part, index) => part === path[index])) return '--set';
    const offset = this.#offset(path);
    return offset === undefined ? this.#fileName : `${this.#fileName}:${this.#lines.linePos(offset).line}`;
  }

  #offset(path: Path): number | undefined {
    let node: unknown = this.#root;
    let offset: number | undefined;
    for (const part of path) {
      if (isMap(node)) {
        const pair = findPair(node, String(part));
        if (pair === undefined) break;
        if (isScalar(pair.key) && pair.key.range) offset = pair.key.range[0];
        node = pair.value;
      } else if (isSeq(node) && typeof part === 'number') {
        const item: unknown = node.items[part];
        if (isScalar(item) || isMap(item) || isSeq(item)) offset = item.range?.[0] ?? offset;
        node = item;
      } else break;
    }
    return offset;
  }
}

/** Finds the key as written or, failing that, case-insensitively. */
function findPair({ items }: YAMLMap, key: string): Pair | undefined {
  const named = (isKey: (name: string) => boolean): Pair | undefined =>
    items.find((item) => isScalar(item.key) && isKey(String(item.key.value)));
  return named((name) => name === key) ?? named((name) => name.toLowerCase() === key.toLowerCase());
}

/** Omits the text that the parser quotes, which may be a password that begins with a sign such as `*` or `|`. */
function firstLine(message: string): string {
  return message.split('\n')[0]!.replace(/(?<! ):( .*)?$/, '');
}

function withValueAt(target: unknown, path: Path, depth: number, value: unknown, key: string): unknown {
  const part = path[depth];
  if (part === undefined) return value;
  if (typeof part === 'number') {
    // The new list would drop the other items of the text.
    if (typeof target === 'string' && /,|^\$\{/.test(target))
      throw new QuoinError(
        'CONFIG_INVALID',
        `--set ${key}: ${formatPath(path.slice(0, depth))} is written as one text; set the whole list`,
      );
    const list: unknown[] = Array.isArray(target) ? [...(target as readonly unknown[])] : [];
    if (part > list.length)
      throw new QuoinError(
        'CONFIG_INVALID',
        `--set ${key}: ${formatPath(path.slice(0, depth + 1))} leaves a gap; the list has ${list.length} items`,
      );
    list[part] = withValueAt(list[part], path, depth + 1, value, key);
    return list;
  }
  const record: Record<string, unknown> =
    typeof target === 'object' && target !== null && !Array.isArray(target)
      ? { ...(target as Readonly<Record<string, unknown>>) }
      : {};
  record[part] = withValueAt(record[part], path, depth + 1, value, key);
  return record;
}
