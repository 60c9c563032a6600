import { expect, test } from 'vitest';
import { listThreadFlags } from '../../src/embed/thread-flags.js';

test.each([
  ['', ['-r', 'a', '--require=b', '--import', 'c', '--loader=d', '--experimental_loader', 'e'], []],
  ['--require "a \\" --b.js"  --no-warnings', ['-C', 'dev'], ['--no-warnings', '-C', 'dev']],
  ['', ['--env-file', '.env', '--input-type=module', '-e', 'code', '--tls-min-v1.3'], ['--tls-min-v1.3']],
  [
    '--require "/my app/.pnp.cjs" --experimental-loader=file:///app/.pnp.loader.mjs -r dotenv/config',
    [],
    ['--require', '/my app/.pnp.cjs', '--experimental-loader=file:///app/.pnp.loader.mjs'],
  ],
])("of NODE_OPTIONS=%j and the flags %j, a node's thread gets %j", (nodeOptions, execArgv, expected) => {
  expect(listThreadFlags(nodeOptions, execArgv).flat()).toEqual(expected);
});
