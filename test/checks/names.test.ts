/** Names in the sources use the field's words (`docs/glossary.md`), mean one thing each, and can be found. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { describe, expect, test } from 'vitest';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const MAX_FILES_IN_FOLDER = 28;

/** Words to avoid in identifiers and file names, with what to write instead. */
const AVOIDED: Readonly<Record<string, string>> = {
  'turns?': 'iteration, tick, wake-up, queue position',
  'questions?|asked|asker': 'request',
  'refusals?': 'rejection, error; checkX',
  'pieces?|pieced': 'chunk',
  'stamps?': 'request id, timestamp',
  'givers?|donors?': 'source',
  'adopts?|adopted|adoptions?': 'import',
  room: 'free space, capacity',
  'keeper|appetite|supply|wish(es)?': 'owner, maximum count, available, request',
  'remains|outlines?|remarks?': 'salvaged records, summary, warning',
  'patient|patience': 'retrying, timeout',
  'upkeep|paced?': 'maintenance, rate limit',
  'pump|obstacles?': 'driver, readiness reason',
  'succession|settlement|standstill|continuity':
    'leadership transfer, durable index, quorum loss, rollback check',
  'doors?': 'server, port',
  'mend(s|ed|ing)?': 'repair',
};

/** Fields of JSON, of log lines and of messages between nodes keep their spelling. */
const SERIALIZED = 'asked door entryRefusal keysMended obstacles outline pieces refusal remarks turn'.split(
  ' ',
);
/** These have an avoided word in its usual meaning: an angle, or the character `?`. */
const USUAL_MEANING = ['halfTurns', 'quarterTurn', 'QUESTION'];
/** Other functions begin with a verb, and do not end in `Of` or `In`. These are codecs, or are named as in JavaScript. */
const NOUN_FUNCTIONS = ['indexOf', 'listOf', 'logIn', 'oneOf', 'restOf', 'setOf', 'tableOf'];

const RULES = Object.entries(AVOIDED).map(([words, instead]) => ({
  pattern: new RegExp(`^(${words})$`, 'i'),
  instead,
}));

function findAdvice(name: string): string | undefined {
  const words = name.split(/[^A-Za-z]+|(?<=[a-z])(?=[A-Z])/);
  return RULES.find(({ pattern }) => words.some((word) => pattern.test(word)))?.instead;
}

function isProperty(name: ts.Node, parent: ts.Node): boolean {
  if (ts.isBindingElement(parent)) return (parent.propertyName ?? parent.name) === name;
  if (ts.isPropertyAccessExpression(parent) || ts.isPropertyAssignment(parent)) return parent.name === name;
  return ts.isPropertySignature(parent);
}

const parse = (path: string, code: string): ts.SourceFile =>
  ts.createSourceFile(path, code, ts.ScriptTarget.Latest);

/** Returns the names of a file that should be different, each with what to write instead. */
function findPoorNames(source: ts.SourceFile): string[] {
  const found = new Set<string>();
  const visit = (node: ts.Node, parent: ts.Node): void => {
    if (!ts.isMemberName(node)) return void ts.forEachChild(node, (child) => visit(child, node));
    const name = node.text;
    if (USUAL_MEANING.includes(name) || (SERIALIZED.includes(name) && isProperty(node, parent))) return;
    const isNounFunction =
      ts.isFunctionLike(parent) &&
      parent.name === node &&
      /[a-z](Of|In)$/.test(name) &&
      !NOUN_FUNCTIONS.includes(name);
    const advice = isNounFunction && source.fileName.startsWith('src/') ? 'a verb first' : findAdvice(name);
    if (advice !== undefined) found.add(`${source.fileName}: ${name} - write: ${advice}`);
  };
  visit(source, source);
  return [...found];
}

function listExportedNames({ statements }: ts.SourceFile): string[] {
  const isExported = (statement: ts.Statement): boolean =>
    ts.canHaveModifiers(statement) &&
    (ts.getModifiers(statement) ?? []).some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword);
  const names = statements
    .filter(isExported)
    .flatMap((statement): readonly ts.NamedDeclaration[] =>
      ts.isVariableStatement(statement)
        ? statement.declarationList.declarations
        : [statement as ts.DeclarationStatement],
    )
    .flatMap(({ name }) => (name !== undefined && ts.isIdentifier(name) ? [name.text] : []));
  // Overloads, and a type with a value of its name, count once.
  return [...new Set(names)];
}

function listSources(folder: string): string[] {
  return execFileSync('git', ['ls-files', `${folder}/*.ts`, `${folder}/*.tsx`], {
    cwd: ROOT,
    encoding: 'utf8',
  })
    .trim()
    .split('\n');
}

/** Returns the items that occur more than `limit` times. */
function findFrequent(items: readonly string[], limit: number): string[] {
  const counts = new Map<string, number>();
  for (const item of items) counts.set(item, (counts.get(item) ?? 0) + 1);
  return [...counts].filter(([, count]) => count > limit).map(([item]) => item);
}

describe('names', () => {
  const paths = ['src', 'sim', 'bench'].flatMap(listSources);

  test("of files and identifiers use the field's words, and none is exported twice from src", () => {
    const poor = paths.filter((path) => findAdvice(path) !== undefined);
    const exported: string[] = [];
    for (const path of paths) {
      const source = parse(path, readFileSync(`${ROOT}${path}`, 'utf8'));
      poor.push(...findPoorNames(source));
      if (path.startsWith('src/')) exported.push(...listExportedNames(source));
    }
    expect(exported).toContain('Router');
    // One `oneOf` is public, and the frozen descriptions of the levels spell out the other, which is a codec.
    expect({ poor, twice: findFrequent(exported, 1) }).toEqual({ poor: [], twice: ['oneOf'] });
  });

  test('are reported with what to write instead, except for serialized fields', () => {
    const code = 'function sizeOf(refusal) { return { refusal: MAX_PIECE_BYTES, returned: this.#giver }; }';
    expect(findPoorNames(parse('src/a.ts', code))).toEqual([
      'src/a.ts: sizeOf - write: a verb first',
      'src/a.ts: refusal - write: rejection, error; checkX',
      'src/a.ts: MAX_PIECE_BYTES - write: chunk',
      'src/a.ts: #giver - write: source',
    ]);
  });

  test('that the bundle injects are renamed when a source imports them, or a chunk may declare them twice', () => {
    const plainImport = /import \{[^}]*\b(Buffer|performance)\s*[,}][^;]*'node:(buffer|perf_hooks)'/;
    expect(paths.filter((path) => plainImport.test(readFileSync(`${ROOT}${path}`, 'utf8')))).toEqual([]);
  });

  test('of a folder fit on one screen', () => {
    const folders = [...paths, ...listSources('test')].map((path) => dirname(path));
    expect(findFrequent(folders, MAX_FILES_IN_FOLDER)).toEqual([]);
  });
});
