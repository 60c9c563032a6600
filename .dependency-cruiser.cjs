/**
 * The layers of the source. Imports go one way, from a layer to those below it. Type imports count as imports.
 */

/** From the ground up; folders of one row do not import each other, except base and env. */
const LAYERS = [
  ['base', 'env'],
  ['protocol', 'security'],
  ['wal', 'engine', 'lua'],
  ['keyspace'],
  ['types'],
  ['commands'],
  ['store', 'placement'],
  ['access'],
  ['cluster'],
  ['peers'],
  ['replication'],
  ['topology'],
  ['config'],
  ['recovery', 'services'],
  ['node'],
  ['api'],
  ['embed', 'proxy'],
  ['cli', 'testing'],
];

const anyOf = (folders) => `^src/(${folders.join('|')})/`;

const upward = LAYERS.slice(0, -1).map((row, level) => ({
  name: `${row.join('-and-')}-stay-below`,
  comment: `src/${row.join(', src/')} import nothing of the layers above.`,
  severity: 'error',
  from: { path: anyOf(row), pathNot: '^src/env/real/' },
  to: { path: anyOf(LAYERS.slice(level + 1).flat()) },
}));

module.exports = {
  forbidden: [
    ...upward,
    {
      name: 'wal-and-engine-are-independent',
      comment:
        'The log knows nothing of stored values, and engines know nothing of entries. Replicas use both.',
      severity: 'error',
      from: { path: '^src/(wal|engine)/' },
      to: { path: '^src/(wal|engine)/', pathNot: '^src/$1/' },
    },
    {
      name: 'real-world-stays-at-the-edge',
      comment:
        'The real Env implements contracts and is chosen where a node is started: in api/serve.ts, the embedding layer and the command line.',
      severity: 'error',
      from: { path: '^(src|sim)/', pathNot: '^src/(env/real|embed|cli|testing)/|^src/api/serve\\.ts$' },
      // Certificates and the audit log are real files too, and follow the same rule for their owner.
      to: { path: '^src/env/real/', pathNot: '^src/env/real/permissions\\.ts$' },
    },
    {
      name: 'real-world-knows-only-contracts',
      severity: 'error',
      comment: 'The real Env rests on base and env alone.',
      from: { path: '^src/env/real/' },
      to: { path: '^src/', pathNot: '^src/(base|env)/' },
    },
    {
      name: 'client-stands-alone',
      severity: 'error',
      comment:
        'The client is a library of its own: what speaks to a cluster from outside needs no server code.',
      from: { path: '^src/client/' },
      to: { path: '^src/', pathNot: '^src/(base|client)/' },
    },
    {
      name: 'client-serves-the-edge',
      severity: 'error',
      comment: 'A node does not speak to itself as a client does.',
      from: { path: '^src/', pathNot: '^src/(client|cli|embed|testing)/|^src/index.ts$' },
      to: { path: '^src/client/' },
    },
    {
      name: 'dashboard-runs-in-browsers',
      severity: 'error',
      comment: 'The page shares with the node only what describes the cluster.',
      from: { path: '^src/dashboard/' },
      to: { path: '^src/', pathNot: '^src/(base|dashboard|api/status)/' },
    },
    {
      name: 'proxy-stands-alone',
      severity: 'error',
      comment: 'The proxy knows nodes by their HTTP ports alone, and shares their error format.',
      from: { path: '^src/proxy/' },
      to: { path: '^src/', pathNot: '^src/(base|env|client|proxy|api/http)/' },
    },
    {
      name: 'protocol-has-no-platform',
      severity: 'error',
      comment: 'Protocol cores do no I/O.',
      from: { path: '^src/protocol/' },
      to: { dependencyTypes: ['core', 'npm'] },
    },
    {
      name: 'source-knows-no-tests',
      severity: 'error',
      comment:
        'What ships imports nothing of simulator, benchmarks or tests; the command line finds the first two by path.',
      from: { path: '^src/' },
      to: { path: '^(sim|bench|test|examples|scripts)/' },
    },
    {
      name: 'simulator-skips-the-servers',
      severity: 'error',
      comment:
        'The simulator runs whole nodes, without listeners and the command line. Only sim/resp drives Redis connections and restores.',
      from: { path: '^sim/', pathNot: '^sim/(resp|mutations)/' },
      to: { path: '^src/(api|embed|cli|testing)/|^(bench|test)/' },
    },
    {
      name: 'simulated-connections-stay-narrow',
      severity: 'error',
      comment:
        'Of the servers and the command line, sim/resp and the planted bugs need only Redis connections and the restore.',
      from: { path: '^sim/(resp|mutations)/' },
      to: {
        path: '^src/(api|embed|cli|testing)/|^(bench|test)/',
        pathNot: '^src/(api/(resp|auth|operations)|cli/backup)/',
      },
    },
    {
      name: 'no-cycles',
      severity: 'error',
      comment: 'Two files that need each other, even for their types alone, are one file, or hide a third.',
      from: {},
      to: { circular: true },
    },
    {
      name: 'no-orphans',
      severity: 'error',
      comment: 'A file that nobody imports and that is no entry is dead.',
      from: {
        orphan: true,
        pathNot: ['\\.d\\.ts$', '^test/.*\\.test\\.ts$', '^(bench|scripts)/[^/]+$', '^examples/'],
      },
      to: {},
    },
    {
      name: 'no-undeclared-packages',
      severity: 'error',
      comment: 'What is imported is declared: as a dependency, or for development when the build bundles it.',
      from: { path: '^src/' },
      to: { dependencyTypes: ['npm-no-pkg', 'npm-unknown'], dependencyTypesNot: ['npm-peer'] },
    },
    {
      name: 'no-unresolvable',
      severity: 'error',
      comment:
        'Every import leads somewhere; what the build makes may not be there yet, nor the packages that a test installs.',
      from: { pathNot: '^test/packages/' },
      to: { couldNotResolve: true, pathNot: '/dist/' },
    },
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    // Programs in test/packages, the toolchain's fixture and two examples have packages of their own.
    exclude: { path: '^(dist|test/packages|test/process/fixtures/toolchain|examples/(bank|service))/' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'node', 'default', 'types'],
    },
    moduleSystems: ['es6', 'cjs'],
  },
};
