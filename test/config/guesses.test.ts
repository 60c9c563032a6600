/** Variables in a configuration, and values that could be taken for something else. Each rejection has its accepted neighbours. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { ShardedStoreFile } from '../../src/cli/shards/store-file.js';
import { loadConfiguration } from '../../src/cli/start/configuration.js';
import { ConfiguredPaths } from '../../src/cli/start/paths.js';
import { checkConfiguration, parseConfiguration } from '../../src/config/index.js';
import { expectFailure, quoin } from '../cli/memory-io.js';
import { createTestDirectory } from '../support/test-directory.js';

const NAME = 'QUOIN_TEST_VALUE';
const VARIABLE = `\${${NAME}}`;

const parse = (text: string, ...overrides: string[]) => parseConfiguration(text, 'quoin.yaml', overrides);
const withPassword = (text: string): string =>
  `security:\n  users:\n    - name: admin\n      password: ${text}\n`;
const readPassword = (text: string, ...overrides: string[]) =>
  parse(withPassword(text), ...overrides).security?.users?.[0]?.password;

afterEach(() => void vi.unstubAllEnvs());

test.each(['secret', '007', 'a: [b] #c', 'pa$$word', VARIABLE])(
  'a variable gives the password %s',
  (content) => {
    vi.stubEnv(NAME, content);
    expect(readPassword(VARIABLE)).toBe(content);
    expect(readPassword(`"${VARIABLE}"`)).toBe(content);
    expect(readPassword('x', `security.users[0].password=${VARIABLE}`)).toBe(content);
  },
);

test('a variable gives numbers, lists and items, and a path is expanded only once', () => {
  vi.stubEnv(NAME, '1');
  expect(parse(`cluster:\n  replicas: ${VARIABLE}`).cluster.replicas).toBe(1);
  vi.stubEnv(NAME, '127.0.0.1:9001');
  for (const list of [VARIABLE, `["${VARIABLE}"]`])
    expect(parse(`cluster:\n  join: ${list}`).cluster.join).toEqual(['127.0.0.1:9001']);
  vi.stubEnv(NAME, '/srv/a$$b');
  expect(loadConfiguration(undefined, [`node.dataDir=${VARIABLE}`]).configuration.node.dataDir).toBe(
    '/srv/a$$b',
  );
});

test.each([
  [undefined, 'is not set'],
  ['', 'is empty'],
  ['secret\r', 'contains a line break'],
])('the variable %j is refused, unless --set replaces it', (content, problem) => {
  vi.stubEnv(NAME, content);
  expect(() => readPassword(VARIABLE)).toThrow(
    `quoin.yaml:4: security.users[0].password: the environment variable ${NAME} ${problem}`,
  );
  expect(readPassword(VARIABLE, 'security.users[0].password=x')).toBe('x');
});

const loadPassword = (password: string) =>
  loadConfiguration(undefined, [`security.users=[{name: a, password: "${password}"}]`]);

test.each(['pa$$word', '$ecret'])('the password %s stays, without a warning', (password) => {
  const { configuration, warnings } = loadPassword(password);
  expect([configuration.security?.users?.[0]?.password, warnings]).toEqual([password, []]);
});

test.each([`$${NAME}`, `a${VARIABLE}`, `\${${NAME}:-x}`, 'null'])(
  'the password %s stops the start',
  (password) => {
    vi.stubEnv(NAME, 'other');
    expect(() => loadPassword(password)).toThrow('security.users[0].password: looks like a placeholder');
  },
);

test.each([
  ...[`aws-${VARIABLE}`, `\${${NAME}:-a}`, `$${NAME}`, 'aws-$zone', '$(ZONE)', '{{ zone }}', '%ZONE%'].map(
    (zone) => [`node.zone="${zone}"`, 'node.zone'],
  ),
  ['node.dataDir=/data/$(POD)', 'node.dataDir'],
  [`security.users=[{name: a, password: b, rules: "~${VARIABLE}:* +get"}]`, 'security.users[0].rules'],
])('%s gets a warning', (assignment, key) => {
  expect(loadConfiguration(undefined, [assignment]).warnings).toEqual([expect.stringContaining(key)]);
});

test("a placeholder as Slack's signing secret stops the start", () => {
  expect(() => loadConfiguration(undefined, ['slack.signingSecret=$MY_SECRET'])).toThrow(
    'slack.signingSecret: looks like a placeholder',
  );
});

test('variables that are expanded get no warning, nor do rules with tags', () => {
  vi.stubEnv(NAME, 'a');
  const users = 'security.users=[{name: a, password: b, rules: "%R~{a}:* %W~b +get"}]';
  expect(
    loadConfiguration(undefined, [`node.zone=${VARIABLE}`, `node.dataDir=/data/${VARIABLE}`, users]).warnings,
  ).toEqual([]);
});

test('the options of a program are not expanded', () => {
  const users = [{ name: 'admin', password: VARIABLE }];
  expect(checkConfiguration({ security: { users } }, 'open').security).toMatchObject({ users });
});

test.each([`node: { id: ${VARIABLE} }`, `cluster:\n  join: [${VARIABLE}]`])('%j asks for quotes', (text) => {
  expect(() => parse(text)).toThrow(
    expect.objectContaining({ remedy: expect.stringContaining('needs quotes') }),
  );
});

test('a tag is refused unless it leaves its value as written', () => {
  for (const text of ['!env PASSWORD', '!!binary c2VjcmV0']) {
    expect(() => readPassword(text)).toThrow('quoin.yaml:4: YAML tags');
    expect(() => readPassword('x', `security.users[0].password=${text}`)).toThrow('password: YAML tags');
  }
  expect(['!!str 007', '!!int 7', '"!env A"', 'a!b'].map((text) => readPassword(text))).toEqual([
    '007',
    '7',
    '!env A',
    'a!b',
  ]);
});

test.each([
  [
    'advertise',
    ['0.0.0.0', '0', '::', '[0:0::0]', '::ffff:0.0.0.0', '000.0.0.0', '7001', '10.0.0.256'],
    ['10.0.0.1', '::1', 'n_1', '0.quoin.svc', '123456789012', '127.1'],
  ],
  ['limits.maxConnections', ['10.000', '10,000'], ['10000', '1e4', '10.0']],
  ['limits.maxValueBytes', ['64.000'], ['64000', '64kb']],
  [
    'storage.mirrorDir',
    ['', 'off', 'null', 's3://a:secret@b', '"/data"'],
    ['./off', 'office', 'C:\\data', 'my data'],
  ],
  ['security.audit', ['true', 'stdout'], ['log', '/dev/stdout']],
])('%s refuses %j', (key, refused, accepted) => {
  const load = (value: string) => () => loadConfiguration(undefined, [`${key}=${JSON.stringify(value)}`]);
  for (const value of refused) expect(load(value), value).toThrow(`${key}: must`);
  for (const value of accepted) expect(load(value), value).not.toThrow();
});

test('a directory with a mistaken name stays in use', () => {
  const folder = createTestDirectory();
  mkdirSync(join(folder, 'null'));
  expect(new ConfiguredPaths().read('node.dataDir', 'null', folder)).toBe('null');
});

test('--set of one item does not drop the others', () => {
  expect(() => parse('security: { hosts: "a, b" }', 'security.hosts[0]=c')).toThrow('set the whole list');
  expect(parse('security: { hosts: [a, b] }', 'security.hosts[0]=c').security?.hosts).toEqual(['c', 'b']);
});

test('init refuses a wildcard host, and start reads each --join', async () => {
  const dir = createTestDirectory();
  expectFailure(await quoin(['init', '--dir', dir, '--hosts', '0.0.0.0']), 2, 'USAGE');
  expect((await quoin(['start', '--join', 'first', '--join', 'second'])).err).toContain('--join first:');
});

test.each(['007', '1e3', VARIABLE])('resharding keeps the password %s as written', (password) => {
  vi.stubEnv(NAME, 'secret');
  const path = join(createTestDirectory(), 'quoin.yaml');
  writeFileSync(
    path,
    `node: { id: a }\ncluster: { topology: static, shards: [{ name: a, address: 127.0.0.1:8080 }] }\n${withPassword(password)}`,
  );
  const text = new ShardedStoreFile(path).textWith([{ name: 'b', address: '[::1]:8081', replicas: [] }]);
  expect(text).toContain(`password: ${password}\n`);
  expect(parse(text).cluster.shards).toHaveLength(2);
});

test.each(['*secret', '|secret', '@secret', '"a"secret', ']secret', '!a!secret'])(
  'the error for the password %s omits it',
  (text) => {
    const withoutSecret = /^(?!.*secret)/s;
    expect(() => readPassword(text)).toThrow(withoutSecret);
    expect(() => readPassword('x', `security.users[0].password=${text}`)).toThrow(withoutSecret);
    expect(() => readPassword('x', `security.users[5].password='${text}'`)).toThrow(withoutSecret);
  },
);
