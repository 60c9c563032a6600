/** The settings of Sentinels, from files and variables. */
import { expect, test } from 'vitest';
import { deriveProcessConfiguration } from '../../src/cli/start/process-configuration.js';
import { parseConfiguration } from '../../src/config/index.js';
import { readVariableOverrides } from '../../src/config/variable-settings.js';
import { withPorts } from '../../src/embed/start.js';

const parse = (...overrides: string[]) => parseConfiguration('{}', 'quoin.yaml', overrides);

test('masterName takes a list, and a name with a comma stays one name', () => {
  expect(parse('sentinel.masterName=[a, b]').sentinel.masterName).toEqual(['a', 'b']);
  expect(parse('sentinel.masterName=a,b').sentinel.masterName).toBe('a,b');
});

test.each([
  ['sentinel.masterName=[]', 'at least one'],
  ['sentinel.masterName=a b', 'no spaces'],
  ['sentinel.masterName=[a, b c]', 'no spaces'],
  ['sentinel.announce=0.0.0.0:7001', 'at which clients reach'],
  ['sentinel.announce=localhost:0', 'at which clients reach'],
  ['sentinel.announce=7001', 'host:port'],
  ['listen.sentinel=127.0.0.1:7001', 'listen.resp too'],
])('%s is refused', (setting, reason) => expect(() => parse(setting)).toThrow(reason));

test('an empty variable is ignored, and a wrong one is named', () => {
  expect(readVariableOverrides({ QUOIN_SENTINEL: '' })).toEqual([]);
  expect(() => readVariableOverrides({ QUOIN_SENTINEL: 'yes' })).toThrow(
    'QUOIN_SENTINEL=yes: must be an address',
  );
});

test('further processes, embedded nodes and shards have the port too', async () => {
  const overrides = readVariableOverrides({
    QUOIN_SENTINEL: '[::1]:26379',
    QUOIN_SENTINEL_ANNOUNCE: 'localhost:100',
    QUOIN_SENTINEL_ANNOUNCE_PORT: '200',
  });
  expect(deriveProcessConfiguration(parse(...overrides), 2, 2)).toMatchObject({
    listen: { sentinel: '[::1]:26380' },
    sentinel: { announce: 'localhost:101', announcePort: 201 },
  });
  expect((await withPorts(parse(...overrides))).listen.sentinel).toBe('[::1]:26379');
  const shards = 'cluster: { topology: static, shards: [{ name: a, address: "127.0.0.1:8001" }] }';
  expect(parseConfiguration(shards, 'quoin.yaml', overrides, { shard: 'a' }).listen.sentinel).toBe(
    '[::1]:26379',
  );
});
