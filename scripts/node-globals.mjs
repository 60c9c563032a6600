/**
 * What the bundle imports wherever a source names the global: Node.js keeps these behind getters, and compiled code calls the
 * getter each time (15 ns instead of 1 for `Buffer.isBuffer`, some ten times a command).
 *
 * A source that imports one of them itself must rename it, or esbuild may declare the name twice in one chunk.
 */
export { Buffer } from 'node:buffer';
export { performance } from 'node:perf_hooks';
