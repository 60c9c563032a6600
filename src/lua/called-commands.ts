/**
 * Finds the commands that a script can call, without running it.
 *
 * Invariant: a list is complete. Commands are reached only through the global `redis`, whose table is locked, and that only by its
 * name, through `_G`, or from loaded code.
 */
import type { Chunk, Node } from 'luaparse';

const REACHING_COMMANDS: ReadonlySet<string> = new Set(['redis', '_G', 'load', 'loadstring']);
const CALLING: ReadonlySet<string | undefined> = new Set(['call', 'pcall']);

/** Returns `name` for the expression `redis.name`. */
function findRedisField(node: Node): string | undefined {
  if (node.type !== 'MemberExpression' || node.indexer !== '.') return undefined;
  return node.base.type === 'Identifier' && node.base.name === 'redis' ? node.identifier.name : undefined;
}

function isNode(value: unknown): value is Node {
  return typeof value === 'object' && value !== null && 'type' in value;
}

/** Returns the names in lower case, or undefined unless every call has the form `redis.call('NAME', ...)`. */
export function listCalledCommands(tree: Chunk): readonly string[] | undefined {
  const names = new Set<string>();
  // A chain of operators can be deeper than the stack.
  const pending: Node[] = [tree];
  for (let node = pending.pop(); node !== undefined; node = pending.pop()) {
    if (node.type === 'Identifier' && REACHING_COMMANDS.has(node.name)) return undefined;
    const field = findRedisField(node);
    if (field !== undefined && !CALLING.has(field)) continue;
    if (node.type === 'CallExpression' && CALLING.has(findRedisField(node.base))) {
      const [name] = node.arguments;
      if (name?.type !== 'StringLiteral') return undefined;
      names.add(name.value.toLowerCase());
      for (const argument of node.arguments) pending.push(argument);
    } else for (const child of Object.values(node).flat()) if (isNode(child)) pending.push(child);
  }
  return [...names];
}
