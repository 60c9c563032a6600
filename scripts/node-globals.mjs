/**
 * What the bundle imports wherever a source names the global: Node.js keeps these behind getters, and compiled code calls the
 * getter each time (15 ns instead of 1 for `Buffer.isBuffer`, some ten times a command).
 *
 * esbuild may declare such a name twice in one chunk if a module declares it too. Packages do that with `Buffer`, so `bundle.mjs`
 * renames that global. A source that imports `performance` itself must rename it.
 */
export { Buffer as $Buffer } from 'node:buffer';
export { performance } from 'node:perf_hooks';
