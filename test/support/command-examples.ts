/** Example calls of all commands of a real Redis, generated from its `COMMAND DOCS`: each option occurs in at least one of them. */
import { type Decoded, type RespSocket, textOf } from './resp-socket.js';

/** Stands for a key in an example. */
export const KEY = '<key>';

export type Example = readonly string[];

function toList(reply: Decoded | undefined): Decoded[] {
  return Array.isArray(reply) ? reply : [];
}

/** Reads a RESP2 map. */
function toMap(reply: Decoded | undefined): Map<string, Decoded> {
  const items = toList(reply);
  const map = new Map<string, Decoded>();
  for (let at = 0; at < items.length; at += 2) map.set(textOf(items[at]!), items[at + 1]!);
  return map;
}

/** The first example has the first form of every argument, and each further one varies one argument. */
function expandSequence(args: readonly Decoded[]): Example[] {
  const forms = args.map(expandArgument);
  const plain = forms.map(([first]) => first!);
  const varied = forms.flatMap(([, ...others], index) =>
    others.map((form) => plain.with(index, form).flat()),
  );
  return [plain.flat(), ...varied];
}

function expandArgument(argument: Decoded): Example[] {
  const fields = toMap(argument);
  const flags = toList(fields.get('flags'));
  const parts = toList(fields.get('arguments'));
  const token = fields.get('token');
  const expandValue = (): Example[] => {
    switch (fields.get('type')) {
      case 'oneof':
        return parts.flatMap(expandArgument);
      case 'block':
        return expandSequence(parts);
      case 'pure-token':
        return [[]];
      case 'key':
        return [[KEY]];
      default:
        // Every repeatable argument occurs twice, so 2 is also the right `numkeys`.
        return [['2']];
    }
  };
  const isRepeated = flags.includes('multiple') && !flags.includes('multiple_token');
  const forms = expandValue().map((words) => [
    ...(token === undefined ? [] : [textOf(token)]),
    ...words,
    ...(isRepeated ? words : []),
  ]);
  return flags.includes('optional') ? [[], ...forms] : forms;
}

/** Returns the examples by the name of their command, which is `config|get` for a subcommand. Each begins with that name's words. */
export async function readCommandExamples(redis: RespSocket): Promise<Map<string, Example[]>> {
  const examples = new Map<string, Example[]>();
  const arities = new Map<string, number>();
  const addArities = (commands: Decoded | undefined): void => {
    for (const fields of toList(commands).map(toList)) {
      arities.set(textOf(fields[0]!), Math.abs(Number(fields[1])));
      addArities(fields[9]);
    }
  };
  addArities(await redis.command('COMMAND'));
  const add = (documents: Decoded | undefined): void => {
    for (const [name, document] of toMap(documents)) {
      const fields = toMap(document);
      const calls = expandSequence(toList(fields.get('arguments'))).map((args) => {
        const call = [...name.split('|'), ...args];
        // The documentation of a few commands leaves out arguments that they need.
        while (call.length < arities.get(name)!) call.push('help');
        return call;
      });
      examples.set(name, calls);
      add(fields.get('subcommands'));
    }
  };
  add(await redis.command('COMMAND', 'DOCS'));
  return examples;
}

/** Returns the example with all combinations of these names for its keys. */
export function fillKeys(example: Example, names: readonly string[]): Example[] {
  const at = example.indexOf(KEY);
  return at < 0 ? [example] : names.flatMap((name) => fillKeys(example.with(at, name), names));
}
