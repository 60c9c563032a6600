/**
 * Writes `docs/reference/api.md` from TypeDoc's model of the package's entries (`npm run docs:api`). TypeDoc's own themes write a
 * file for each export; this is one page with a line for each member. A test keeps page and source equal.
 */
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import {
  Application,
  Comment,
  type DeclarationReflection,
  ReflectionKind,
  type SignatureReflection,
  type SomeType,
  type TypeParameterReflection,
} from 'typedoc';
import { formatMarkdownTable, linkToHeading, wrapText } from './markdown.js';

const toPath = (path: string): string => fileURLToPath(new URL(`../../${path}`, import.meta.url));

/** The test passes a path of its own. */
const PAGE = process.argv[2] ?? toPath('docs/reference/api.md');
const ENTRIES = ['src/index.ts', 'src/client/index.ts', 'src/testing/index.ts'];
const MAIN_ENTRY = 'quoin';

const INTRODUCTION = `# TypeScript API

Every export of [\`quoin\`](#exports-of-quoin), [\`quoin/client\`](#exports-of-quoinclient) and [\`quoin/testing\`](#exports-of-quointesting).
Begin with [\`Quoin\`](#quoin), [\`Store\`](#store) and [\`Bucket\`](#bucket). \`quoin/client\` also exports the errors and the types of buckets.
[Configuration](configuration.md#keys) explains the options of nodes and buckets, and [errors](errors.md) the codes.
This page is generated from the source with TypeDoc, by \`npm run docs:api\`.`;

function formatComment(comment: Comment | undefined): string {
  return Comment.combineDisplayParts(comment?.summary)
    .replace(/```.*?```/gs, '')
    .replace(/\s+/g, ' ')
    .trim()
    .replace(/\bdocs\/([\w/-]+\.md)(?!`)/g, '[$1](../$1)');
}

/** Shortens what the compiler has expanded: the default argument of `Buffer`, and long unions such as that of the error codes. */
function formatType(type: SomeType | undefined): string {
  return (type?.toString() ?? 'unknown')
    .replaceAll('<ArrayBufferLike>', '')
    .replace(/("\w+" \| "\w+")( \| "\w+"){10,}/g, '$1 | …');
}

function formatTypeParameters(parameters: readonly TypeParameterReflection[] = []): string {
  const names = parameters.map((one) =>
    one.default ? `${one.name} = ${formatType(one.default)}` : one.name,
  );
  return names.length === 0 ? '' : `<${names.join(', ')}>`;
}

function formatSignature({ name, typeParameters, parameters = [], type }: SignatureReflection): string {
  const list = parameters.map((one) => {
    const isOptional = one.flags.isOptional || one.defaultValue !== undefined;
    const label = one.name === '__namedParameters' ? 'options' : one.name;
    return `${one.flags.isRest ? '...' : ''}${label}${isOptional ? '?' : ''}: ${formatType(one.type)}`;
  });
  return `${name}${formatTypeParameters(typeParameters)}(${list.join(', ')}): ${formatType(type)}`;
}

/** Returns a row for a property, or for each overload of a function. */
function listRows(member: DeclarationReflection): string[][] {
  const { name, flags, signatures, getSignature } = member;
  if (signatures !== undefined)
    return signatures.map((one) => [
      `\`${formatSignature(one)}\``,
      formatComment(one.comment ?? member.comment),
    ]);
  const { type, comment } = getSignature ?? member;
  return [[`\`${name}${flags.isOptional ? '?' : ''}: ${formatType(type)}\``, formatComment(comment)]];
}

const findExport = (type: SomeType) => (type.type === 'reference' ? type.reflection : undefined);

/** Returns the export whose members an extended type passes on, also through `Pick` or `Omit`. */
function findBase(type: SomeType): DeclarationReflection | undefined {
  const isSelection = type.type === 'reference' && ['Pick', 'Omit'].includes(type.name);
  const base = findExport((isSelection && type.typeArguments?.[0]) || type);
  return base?.isDeclaration() ? base : undefined;
}

/** Returns the export of `quoin` that has the same name as one of another entry. */
function findNamesake({ name, parent, project }: DeclarationReflection): DeclarationReflection | undefined {
  const main = project.children?.find((entry) => entry.name === MAIN_ENTRY);
  return parent === main ? undefined : main?.children?.find((one) => one.name === name && !one.isReference());
}

/** Returns the heading of an export, which must be unique because links lead to it. */
function formatHeading(declaration: DeclarationReflection): string {
  const { name, parent } = declaration;
  return findNamesake(declaration) === undefined ? name : `${name} of ${parent?.name}`;
}

function linkToExport(declaration: DeclarationReflection, text = declaration.name): string {
  return linkToHeading(formatHeading(declaration), `\`${text}\``);
}

const hasMember = ({ children = [] }: DeclarationReflection, name: string): boolean =>
  children.some((one) => one.name === name);

/** Returns the members to list. An inherited one is listed only if its type has no section to link to. */
function listMembers({ children = [], extendedTypes = [] }: DeclarationReflection): DeclarationReflection[] {
  const bases = extendedTypes.flatMap((type) => findBase(type) ?? []);
  return children.filter(
    (member) =>
      !member.kindOf(ReflectionKind.Constructor) &&
      !(member.flags.isInherited && bases.some((base) => hasMember(base, member.name))),
  );
}

/** Returns the table of members, or a link if the export of the same name in `quoin` lists them all. */
function renderMembers(declaration: DeclarationReflection): string {
  const rows = listMembers(declaration).flatMap(listRows);
  if (rows.length === 0) return '';
  const namesake = findNamesake(declaration);
  const others = namesake === undefined ? [] : listMembers(namesake);
  const listed = new Set(others.flatMap(listRows).map(String));
  if (namesake === undefined || !rows.every((row) => listed.has(String(row))))
    return formatMarkdownTable(['member', 'description'], rows);
  const missing = others.filter(({ name }) => !hasMember(declaration, name)).map(({ name }) => `\`${name}\``);
  const exception = missing.length === 0 ? '' : `, except ${missing.join(', ')}`;
  return `It has the members of ${linkToExport(namesake)}${exception}.`;
}

function renderExport(declaration: DeclarationReflection): string[] {
  const { name, comment, type, typeParameters, extendedTypes = [] } = declaration;
  if (declaration.kindOf(ReflectionKind.Function)) return listRows(declaration).flat();
  const description = wrapText(formatComment(comment));
  if (declaration.kindOf(ReflectionKind.Variable)) return [description];
  const title = `${name}${formatTypeParameters(typeParameters)}`;
  if (type !== undefined) return [`\`type ${title} = ${formatType(type)}\``, description];

  const links = extendedTypes.map((extended) => {
    const base = findBase(extended);
    return base === undefined ? `\`${formatType(extended)}\`` : linkToExport(base, formatType(extended));
  });
  const heritage = links.length === 0 ? '' : ` extends ${links.join(', ')}`;
  return [
    heritage === '' && title === name ? '' : `\`${title}\`${heritage}`,
    description,
    renderMembers(declaration),
  ];
}

function renderEntry({ name, children = [] }: DeclarationReflection): string[] {
  const rank = (one: DeclarationReflection): number => (one.kindOf(ReflectionKind.Function) ? 0 : 1);
  const exports = children
    .filter((one) => !one.isReference())
    .sort((one, other) => rank(one) - rank(other) || one.name.localeCompare(other.name, 'en'));
  return [
    `## Exports of ${name}`,
    ...exports.flatMap((one) => [`### ${formatHeading(one)}`, ...renderExport(one)]),
  ];
}

async function renderApi(): Promise<string> {
  const application = await Application.bootstrap({
    entryPoints: ENTRIES.map(toPath),
    tsconfig: toPath('tsconfig.build.json'),
    readme: 'none',
    excludeProtected: true,
    sort: ['source-order'],
    disableSources: true,
    excludeExternals: true,
    excludeInternal: true,
    // `npm run check` checks the types.
    skipErrorChecking: true,
  });
  const entries = (await application.convert())?.children;
  if (entries === undefined) throw new Error('TypeDoc could not read the sources');
  const sections = entries
    .toSorted((one, other) => one.name.localeCompare(other.name, 'en'))
    .flatMap(renderEntry);
  return `${[INTRODUCTION, ...sections].filter((text) => text !== '').join('\n\n')}\n`;
}

writeFileSync(PAGE, await renderApi());
