/** Runs a test's code in the thread of an embedded node, which loads none of the application's preloads. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Returns a script for `--require`, which adds itself to the flags of each node's thread and runs `code` there. */
export function preloadIntoNodeThread(directory: string, code: string): string {
  const script = join(directory, 'thread-preload.cjs');
  writeFileSync(
    script,
    `const threads = require('node:worker_threads');
    if (threads.isMainThread) {
      threads.Worker = class extends threads.Worker {
        constructor(entry, options) {
          const isNode = options?.name === 'quoin node';
          super(entry, isNode ? { ...options, execArgv: [...options.execArgv, '--require', __filename] } : options);
        }
      };
      require('node:module').syncBuiltinESMExports();
    } else { ${code} }`,
  );
  return script;
}
