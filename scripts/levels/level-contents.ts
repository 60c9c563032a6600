/**
 * Describes what a level has, from the sources: commands, kinds of messages, tables of codecs, numbers of formats, and fields of the
 * cluster map. A test compares that with the record of each released level, so nothing is added to one by mistake.
 *
 * Something belongs to a later level when it says so: a command by `level`, a message in `MESSAGE_LEVELS`, a field of a table by
 * `fromLevel`, and everything else by `@level N` in its comment. Lines name no files, so code may move.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { FIRST_LEVEL, getLevel, LOWEST_LEVEL } from '../../src/base/levels.js';
import { ALL_COMMANDS } from '../../src/commands/registry.js';
import { MESSAGE, MESSAGE_LEVELS } from '../../src/peers/frame.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
export const RECORDS = join(ROOT, 'test', 'levels');

/** The folders with what nodes store and send to each other. */
const FOLDERS = [
  'base/watch',
  'cluster',
  'engine',
  'wal',
  'keyspace',
  'types',
  'commands',
  'peers',
  'protocol',
  'replication',
  'config',
  'recovery',
  'services',
  'node',
  'store',
  'topology',
  'access',
];
/** These files write what belongs to no level: earlier releases ignore it, and a node works without it. */
const OUTSIDE_LEVELS = new Set([
  'src/node/directory/clock-file.ts',
  'src/replication/log/migration/offer-fence.ts',
]);
/** Types that are stored and sent as JSON: the map, its parts and its changes. */
const JSON_TYPES: Readonly<Record<string, RegExp>> = {
  'src/cluster/map.ts': /./,
  'src/cluster/map-change.ts': /^(MapChange|ArrivedSlots|FilledReport)$/,
  'src/topology/chord/ring-changes.ts': /^RingChange$/,
  'src/keyspace/types.ts': /^(BucketDescription|BucketChanges|JoinedBucket|\w+Policy)$/,
  'src/access/user.ts': /^UserDescription$/,
};
const FORMAT_NAME = /(^|_)(FORMAT|VERSION)(_WITH\w+)?$/;
/** Files without a match need not be parsed. */
const MAY_MATTER = /encoding\/codec\.js|const \w*(FORMAT|VERSION)|\} as const/;

/** The sources by their paths. */
export function readSources(): Map<string, string> {
  const files = FOLDERS.flatMap((folder) =>
    readdirSync(join(ROOT, 'src', folder), { recursive: true, withFileTypes: true })
      .filter(({ name }) => name.endsWith('.ts'))
      .map(({ parentPath, name }) => join(parentPath, name)),
  );
  const paths = files.map((file) => relative(ROOT, file)).filter((path) => !OUTSIDE_LEVELS.has(path));
  return new Map(paths.map((path) => [path, readFileSync(join(ROOT, path), 'utf8')]));
}

function isInList(node: ts.Node): boolean {
  const isList = (outer: ts.Node): boolean =>
    ts.isCallExpression(outer) && /^(listOf|restOf)$/.test(outer.expression.getText());
  return ts.findAncestor(node, isList) !== undefined;
}

/** The lines of one source file. */
class FileContents {
  readonly lines: string[] = [];
  readonly #file: ts.SourceFile;
  readonly #level: number;
  readonly #codecs = new Set<string>();
  /** Fields and names that tables share, by the name of their constant. */
  readonly #literals = new Map<string, ts.Expression>();

  constructor(path: string, text: string, level: number) {
    this.#file = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true);
    this.#level = level;
    this.#visit(this.#file);
  }

  #isLater(node: ts.Node): boolean {
    // The comment of an alternative stands before its bar.
    const alternatives = ts.isUnionTypeNode(node.parent) ? node.parent.types : undefined;
    const before = alternatives?.findLast(({ end }) => end <= node.pos)?.end ?? alternatives?.pos ?? node.pos;
    const comments = ts.isUnionTypeNode(node) ? '' : this.#file.text.slice(before, node.getStart());
    return Number(/@level (\d+)/.exec(comments)?.[1] ?? FIRST_LEVEL) > this.#level;
  }

  /** A comment can hold back a variant, which is not sent yet. A field is written at every level unless it is `fromLevel`. */
  #isLaterInTable(node: ts.Node): boolean {
    if (!ts.isPropertyAssignment(node)) return !ts.isShorthandPropertyAssignment(node) && this.#isLater(node);
    if (ts.isArrayLiteralExpression(node.initializer)) return this.#isLater(node);
    const level = Number(/^fromLevel\((\d+)/.exec(node.initializer.getText())?.[1] ?? FIRST_LEVEL);
    const next = node.parent.properties[node.parent.properties.indexOf(node) + 1];
    return level > this.#level && !isInList(node) && (next === undefined || this.#isLaterInTable(next));
  }

  #visit(node: ts.Node): void {
    if (!ts.isSourceFile(node) && this.#isLater(node)) return;
    if (ts.isImportDeclaration(node)) this.#noteImport(node);
    else if (ts.isCallExpression(node) && this.#codecs.has(node.expression.getText()))
      this.lines.push(`table ${this.#shapeOf(node)}`);
    else if (ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node)) {
      if (JSON_TYPES[this.#file.fileName]?.test(node.name.text) === true)
        this.#noteFields(node, node.name.text);
    } else {
      if (ts.isVariableDeclaration(node) && ts.isSourceFile(node.parent.parent.parent))
        this.#noteConstant(node);
      node.forEachChild((child) => this.#visit(child));
    }
  }

  #noteImport({ moduleSpecifier, importClause }: ts.ImportDeclaration): void {
    const names = importClause?.namedBindings;
    if (!moduleSpecifier.getText().includes('encoding/codec.js') || !names || !ts.isNamedImports(names))
      return;
    for (const { name, propertyName = name } of names.elements)
      if (propertyName.text !== 'encode' && propertyName.text !== 'decode') this.#codecs.add(name.text);
  }

  /** An expression without its layout, its functions and the texts of its errors. */
  #shapeOf(node: ts.Node): string {
    const all = (nodes: readonly ts.Node[]): string =>
      nodes.flatMap((one) => (this.#isLaterInTable(one) ? [] : this.#shapeOf(one))).join(', ');
    if (ts.isCallExpression(node)) {
      const name = node.expression.getText().replace(/\s+/g, '');
      return `${name}(${all(name === 'checked' ? node.arguments.slice(0, 1) : node.arguments)})`;
    }
    if (ts.isObjectLiteralExpression(node)) return `{ ${all(node.properties)} }`;
    if (ts.isArrayLiteralExpression(node)) return `[${all(node.elements)}]`;
    if (ts.isPropertyAssignment(node)) return `${node.name.getText()}: ${this.#shapeOf(node.initializer)}`;
    if (ts.isAsExpression(node)) return this.#shapeOf(node.expression);
    if (ts.isSpreadAssignment(node)) return `...${this.#shapeOf(node.expression)}`;
    const literal = ts.isIdentifier(node) ? this.#literals.get(node.text) : undefined;
    if (literal !== undefined) return this.#shapeOf(literal);
    return ts.isFunctionLike(node) ? 'function' : node.getText().replace(/\s+/g, ' ');
  }

  /** Formats and kinds of what is encoded by hand. */
  #noteConstant({ name, initializer }: ts.VariableDeclaration): void {
    if (initializer === undefined) return;
    const value = ts.isAsExpression(initializer) ? initializer.expression : initializer;
    if (ts.isObjectLiteralExpression(value) || ts.isArrayLiteralExpression(value))
      this.#literals.set(name.getText(), value);
    if (!/^[A-Z_]+$/.test(name.getText())) return;
    if (ts.isNumericLiteral(value) && FORMAT_NAME.test(name.getText()))
      this.lines.push(`format ${name.getText()} = ${value.text}`);
    if (!ts.isObjectLiteralExpression(value) || value === initializer || name.getText() === 'MESSAGE') return;
    for (const kind of value.properties)
      if (ts.isPropertyAssignment(kind) && ts.isNumericLiteral(kind.initializer) && !this.#isLater(kind))
        this.lines.push(`kind ${name.getText()}.${kind.name.getText()} = ${kind.initializer.text}`);
  }

  #noteFields(node: ts.Node, path: string): void {
    if (this.#isLater(node)) return;
    if (ts.isLiteralTypeNode(node)) this.lines.push(`field ${path} = ${node.getText()}`);
    let inner = path;
    if (ts.isPropertySignature(node)) {
      inner = `${path}.${node.name.getText()}`;
      this.lines.push(`field ${inner}`);
    } else if (ts.isTypeLiteralNode(node)) {
      // A change of the map is one of many alternatives, which its first field names.
      const [, change] = /change: '([\w-]+)'/.exec(node.members[0]?.getText() ?? '') ?? [];
      if (change !== undefined) inner = `${path}(${change})`;
    }
    node.forEachChild((child) => this.#noteFields(child, inner));
  }
}

/** One line for each thing of this level and of earlier ones, sorted. Equal things have a line each. */
export function contentsOf(level: number, sources = readSources()): string[] {
  const commands = ALL_COMMANDS.filter((command) => getLevel(command) <= level);
  // No node sends messages below the lowest level.
  const messages = Object.entries(MESSAGE).filter(
    ([, kind]) => (MESSAGE_LEVELS[kind] ?? LOWEST_LEVEL) <= level,
  );
  return [
    ...commands.map(({ name, id }) => `command ${name} = ${id}`),
    ...messages.map(([name, kind]) => `message ${name} = ${kind}`),
    ...[...sources].flatMap(([path, text]) =>
      path in JSON_TYPES || MAY_MATTER.test(text) ? new FileContents(path, text, level).lines : [],
    ),
  ].sort();
}

/** `+ line` for what the record lacks, and `- line` for what the sources lack. */
export function differencesFrom(recorded: readonly string[], present: readonly string[]): string[] {
  const left = [...recorded];
  const added = present.filter(
    (line) => !left.includes(line) || left.splice(left.indexOf(line), 1).length === 0,
  );
  return [...left.map((line) => `- ${line}`), ...added.map((line) => `+ ${line}`)];
}
