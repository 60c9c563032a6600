/** Bun and Deno offer the modules of Node.js, but have their own threads, clocks, module loaders and HTTP servers. */
export function isBunOrDeno(): boolean {
  return 'bun' in process.versions || 'deno' in process.versions;
}
