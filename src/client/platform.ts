/**
 * Access to Node.js's built-in modules, where they exist. The client also loads in browsers and edge runtimes, which lack them,
 * so it looks them up here instead of importing them.
 */

interface Modules {
  readonly 'node:async_hooks': typeof import('node:async_hooks');
  readonly 'node:net': typeof import('node:net');
  readonly 'node:http': typeof import('node:http');
  readonly 'node:https': typeof import('node:https');
  readonly 'node:tls': typeof import('node:tls');
}

/** Undefined outside of Node.js. */
export function builtinModule<Name extends keyof Modules>(name: Name): Modules[Name] | undefined {
  const runtime: { readonly process?: Partial<NodeJS.Process> } = globalThis;
  return runtime.process?.getBuiltinModule?.(name);
}
