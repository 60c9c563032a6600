/**
 * Comments, messages, the titles of tests and docs in plain English: words that they avoid, and what to write instead.
 * `names.test.ts` checks identifiers.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { describe, expect, test } from 'vitest';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

const FOLDERS = ['src', 'sim', 'bench', 'examples', 'test'];
/** These list the words to avoid. */
const WORD_LISTS = ['test/checks/names.test.ts', 'test/checks/plain-english.test.ts'];

/**
 * Words and phrases with what to write instead. A phrase is the text of a regular expression in which a space also stands for a line
 * break. One with a capital letter is avoided only there, at the beginning of a sentence.
 */
const AVOIDED: Readonly<Record<string, string>> = {
  'whoever|whosoever': 'name it: the caller, the leader, the client',
  'nobody|somebody|someone|anybody|everybody|everyone':
    'name it: no node, another process, a client, all members',
  'Who [^.?]*\\.': 'begin with the subject: "The leader ...", "A node that ..."',
  'himself|herself|he|his|him': 'it, its: nodes and processes are things',
  'so (many|much|long|often|few)(?! (that|as))':
    'this many, this long, a given number; or name the limit that is meant',
  'Those (of|that|who|with)': 'begin with the noun: "Slots of ...", "Entries that ..."',
  '(those|that|these) who(m)?': 'name them: the clients that, the nodes that',
  'under way': 'in flight, in progress, running',
  anew: 'again, from the beginning',
  'mend|mends|mended|mending': 'repair',
  shall: 'will, must; or the present tense',
  'doors?': 'server, port, API',
  'guests?': 'part, participant',
  'givers?|donors?': 'source',
  upkeep: 'maintenance',
  pump: 'driver',
  standstill: 'quorum loss',
  patience: 'timeout',
  'strangers?': 'another client, a node that is not a member',
  '(for|in) want of': 'for lack of',
  '(gives?|gave|given|giving) (it |them )?back': 'return, reject, release, free',
  '(no|ha(s|ve)|there is|makes?) room': 'free space, memory, capacity',
  'unseat(s|ed)?': 'depose; cause an election',
  'for ever': 'forever',
  'in vain': 'without effect, for nothing',
  'of late': 'recently, lately',
  'but for': 'except for, except',
  'stands? there( twice)?': 'is there, is listed, is listed twice',
  '(?<!there )is no (?!(longer|more|less|\\w+er)\\b)(?=[\\w`])': 'is not a: "x is not a valid address"',
};

interface Rule {
  readonly pattern: RegExp;
  readonly instead: string;
}

const RULES: readonly Rule[] = Object.entries(AVOIDED).map(([words, instead]) => ({
  pattern: new RegExp(
    `(?<![\\w'-])(?:${words.replaceAll(' ', '[\\s*/]+')})(?![\\w-])`,
    /[A-Z]/.test(words) ? 'g' : 'gi',
  ),
  instead,
}));

const COMMENT = /\/\*[\s\S]*?\*\/|\/\/.*(?:\n\s*\/\/.*)*/g;

/** A text that people read, and where it begins in its file. */
interface Prose {
  readonly at: number;
  readonly text: string;
}

const blank = (text: string): string => text.replace(/[^\n]/g, '_');

/** The comments of a file, without names in backticks, and its strings of more than one word. */
function proseOf(path: string, code: string): Prose[] {
  const source = ts.createSourceFile(path, code, ts.ScriptTarget.Latest);
  const prose: Prose[] = [];
  let comments = '';
  const visit = (node: ts.Node): void => {
    if (ts.isLiteralExpression(node) || ts.isTemplateMiddleOrTemplateTail(node) || ts.isTemplateHead(node)) {
      const at = node.getStart(source);
      const text = code.slice(at, node.end);
      if (/\s/.test(text) && !ts.isRegularExpressionLiteral(node)) prose.push({ at, text });
      // Blanks out strings, whose content may look like a comment.
      comments += code.slice(comments.length, at) + blank(text);
    }
    ts.forEachChild(node, visit);
  };
  visit(source);
  comments += code.slice(comments.length);
  for (const match of comments.matchAll(COMMENT))
    prose.push({ at: match.index, text: match[0].replace(/`[^`]*`/g, blank) });
  return prose;
}

/** Returns the text of a page without its code and the targets of its links. */
function extractPageProse(page: string): Prose[] {
  return [{ at: 0, text: page.replace(/^ *```[\s\S]*?^ *```|`[^`]*`|\]\([^)]*\)/gm, blank) }];
}

/** Where a file has words to avoid, each with what to write instead. */
function avoidedIn(path: string, code: string): string[] {
  // Most files have none of the words at all, and parsing takes much longer than this search.
  if (!RULES.some(({ pattern }) => code.search(pattern) >= 0)) return [];
  return (path.endsWith('.md') ? extractPageProse(code) : proseOf(path, code)).flatMap(({ at, text }) =>
    RULES.flatMap(({ pattern, instead }) =>
      [...text.matchAll(pattern)].map((match) => {
        const line = code.slice(0, at + match.index).split('\n').length;
        return `${path}:${line}: "${match[0].replace(/[\s*/]+/g, ' ')}" - write: ${instead}`;
      }),
    ),
  );
}

/** Lists new files too, but not the installed packages below `test`. */
function listFiles(pattern: string): string[] {
  const args = ['ls-files', '--cached', '--others', '--exclude-standard', pattern];
  return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' })
    .split('\n')
    .filter((path) => path !== '' && existsSync(`${ROOT}${path}`));
}

describe('plain English', () => {
  test.each(FOLDERS)('is what the comments and strings of %s are written in', (folder) => {
    const paths = listFiles(`${folder}/*.ts`).filter((path) => !WORD_LISTS.includes(path));
    expect(paths).not.toEqual([]);
    const avoided = paths.flatMap((path) => avoidedIn(path, readFileSync(`${ROOT}${path}`, 'utf8')));
    expect(avoided.join('\n')).toBe('');
  });

  test('is what the docs are written in', () => {
    const pages = listFiles('*.md');
    expect(pages).toContain('docs/glossary.md');
    const avoided = pages.flatMap((path) => avoidedIn(path, readFileSync(`${ROOT}${path}`, 'utf8')));
    expect(avoided.join('\n')).toBe('');
  });

  test('is checked in the prose of a page, but not in its code and links', () => {
    const page = '```\nanew\n```\nThe `giver` [waits](under-way.md#door)\nin vain.\n';
    expect(avoidedIn('a.md', page)).toEqual([expect.stringMatching(/^a\.md:5: "in vain"/)]);
  });

  test('is checked in comments, also across line breaks, and in strings', () => {
    const code = "/** Waits for so\n * many. */\nf('sent anew');\n// Held by\n// nobody.\n";
    expect(avoidedIn('a.ts', code)).toEqual([
      expect.stringMatching(/^a\.ts:3: "anew" - write: again/),
      expect.stringMatching(/^a\.ts:1: "so many" - write: this many/),
      expect.stringMatching(/^a\.ts:5: "nobody" - write: name it/),
    ]);
  });

  test('is not required of identifiers and single-word strings', () => {
    const code =
      "const anew = door('whoever', /under way/);\n// `anew` of `door`, and so many that it is no longer quick.\n";
    expect(avoidedIn('a.ts', code)).toEqual([]);
  });
});
