/**
 * The layers of the source. Imports go one way, from a layer to those below it. Type imports count as imports.
 */

/** From the ground up; folders of one row do not import each other. */
const LAYERS = [
  ['base'],
  ['env'],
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

/**
 * The files of each layer that the rest of `src` may import. `folder/(a b)` names files of a folder, and `*` all of its files.
 * Before you add one, see whether a file that is public already should offer what you need. All of `base` is public.
 */
const PUBLIC_FILES = {
  env: `
    background-syncs proving-link state-file
    env system-errors real/(clock directory-lock disk disk-errors exit-guard git-ignore grpc-network index memory open-files
    permissions quiet-collection random watchdog) real/background/(file-threads off-pool peer-lookup)
    real/locking/(held-lock lock-file)
    real/platform/(busy-files kernel-lock lmdb-checks local-endpoint local-socket port-owners process-control processes
    processor sync-directory system)`,
  protocol: `
    * anti-entropy/(anti-entropy filling refill repair-groups types) chord/(core types) hints/* mencius/(codec core
    damaged-state durable-state types) primary/(appointment core log-repair state) quorum/(codec core replica-parts types) raft/(codec core
    log-repair log-summary quorum types) swim/(codec core options types) time/*`,
  security: 'authority credentials enrolment expired-certificate issue join-token node-names node-tls pem',
  wal: 'end-marker format manifest merge-segments rebuild salvage salvaged-group types write-ahead-log',
  engine: `
    checksum engine-host engines record scan-part types disk/(open-stores record-codec redo-files side-store table-names)
    key-order/sorted-key-queue legacy/truncated-keys lmdb/(data-file find-damage lmdb-table page-search pages) memory/(memory-engine record-table) repair/(closed-store note-loss
    damage rebuild-side rebuild-stores slot-totals) sequential/(files-note find-damage)`,
  lua: 'engine meter parse pointer table values library/redis',
  keyspace: '* replication-kinds/(index kind mencius primary raft)',
  types: `
    bits extended-float hash hyperloglog list member-set members picks scores set-algebra sorted-set collections/*
    dump/(crc64 dump dump-estimate dump-reader dump-writer stream-dump value-codec) large-strings/(chunked-call
    chunked-string) stream/(stream stream-group stream-id)`,
  commands: `
    arity command-keys command-levels cursor definition key-use noted-events registry shapes internal/(chunks
    condition locks quoin-atomic quoin-check-range quoin-count-keys quoin-count-rows quoin-merge-index quoin-read-rows
    quoin-delete quoin-get quoin-list quoin-put quoin-read-index
    quoin-range quoin-size quoin-version quoin-watch range-page range-query transaction)
    internal/buckets/(quoin-deny quoin-evict quoin-expire quoin-remove-all) internal/restore/checks internal/scripts/*
    keys/(copy dbsize exists expire flushall flushdb memory-usage type) stream/(events quoin-take-jobs xadd) string/(get getdel incrby)`,
  store: `
    buckets/bucket-key-space eventual/(bucket-bounds commands hint-store metadata-codec quorum-store
    repair-contents) expiry/(retention times-of-day) feed/(change-codec change-feed change-history history-budget
    large-values snapshot-records stored-histories types) machine/(batch damaged-records forked-state group-state-machine
    log-versions record-copies roles skipped-commands state-machine work-estimate) scripts/(published script-node
    script-rights script-run scripts) scripts/trial/(effects entry-guard runs-script trial-state)
    sessions/recent-replies slots/(fingerprints local-slots missing-slots salvaged-records slot-entries slot-loads
    slot-ranges slot-table)`,
  placement: 'index leveling modulo moves placement ring',
  access: 'commands merged-user rights rules user',
  cluster: `
    active-slots applied-entries arrangement bucket-policy cluster-size formation kept-moves known-map level-changes log-replicas
    logs map map-change map-codec map-state membership-plan node-settings replica-changes response-cache
    slot-changes user-changes`,
  peers: 'frame hello membership peer-credentials peer-gate peer-hub peer-polls peer-requests pulses',
  replication: `
    busy-notices checkpointer client-clock condition-waiter disk-space-status disk-watch driver group-note
    read-position readiness-reason reply-collector request runtime script-watch starvation log/(data-replica-host group-status
    log-groups log-protocol protocols raft-protocol replicated-logs) log/primary/primary-protocol log/primary/failover/(failovers host
    shard-epochs) log/leadership/(leaders leadership-transfer member-ids) log/migration/(migration-rounds migration-throttle) log/replica/(data-replica pending replica
    replica-host) log/replica/writes/(log-buckets restore-fence) log/set-aside/types log/transfer/(log-exchange snapshot-records spool spool-directory)
    quorum/(eventual-buckets journal settings slot-reading statistics)`,
  topology: `
    index names replaced-directory topology chord/(ring-history ring-view rival-directories) managed/(departure own-entry) static/(bucket-numbers shard-map shards)`,
  config: 'buckets document index parse placeholders schema secret-text types units variable-settings',
  recovery: `
    collection-scrubber damage-log damage-monitor damaged-store lost-notes scrubber verification disk-space/(cluster-disk-space
    compactor disk-space-monitor pending-deletions tidier) log-repair/(log-repair lost-records small-files uncut-log)
    mirror/(mirror store-copy)`,
  services: `
    backup/(format index set-aside-directory) blocking/(wait waits) levels/(cluster-level earlier-releases level-gate peer-releases) pubsub/(channels
    key-events map-barrier subscriptions) rebalance/(periodic-balance rebalancer types) watch/(index watch)`,
  node: `
    create-node ensure-bucket lifecycle node types written-keys configured/user-plan directory/(empty-directory identity)
    directory/new-cluster/(marker pending-entries recovery report) routing/(key-hashes touched-keys) statistics/(client-traffic
    durations queue-statistics rate-history)`,
  api: `
    dashboard-page quoted-bytes serve auth/(access-control configured-users local-login passwords) grpc/(admission errors schema)
    http/(host-header index listener problem raw-responses server url without-schemas) operations/(blocking
    changed-keys client-commit collection-call consistency counters element-pages gateway keys locks wait-clock watch) resp/(server
    server-state) resp/session/(session subscriptions) status/(authority-warning availability figures key-details member-states
    migration node-state overview phrases progress rate-series run-id summary top-keys verdict warnings)`,
  embed: `
    backup-file call-host cluster directory-store embedded-node open packet protocol rejoin replace-file start start-worker
    directory-path shared-nodes temporary-directory worker-logger worker-transport cluster-files/secret-file lazy/quoin
    sharing/(attachment backup-request)`,
  proxy: '*',
  client: `
    client known-options open-url platform signals store timers bucket/(arguments bucket bucket-handle
    bucket-transport changes computations create-bucket key-errors resettable-bucket) calls/(call json-call) channels/* collections/(command
    command-call stream-types types) discovery/(node-identity node-selector node-urls reachability seeds tunnels url-credentials)
    lazy/(base-quoin lazy-store process-hold substitution url-quoin)
    inspection/* json/(invalid-value-error options standard-schema) locks/(lock-queue options schedule) near-cache/(changed-keys
    near-caches options) queues/(permanent-job-error producer retry-job-error types) tables/(lookups/conditions types) transactions/(outer-calls run step types) transport/(attempts
    call-dispatcher caller-clock http-errors http-exchange local-socket login network-transport resp-client resp-errors resp-reader
    single-request tls)`,
};

function toPublicPaths(layer, files) {
  return [...files.matchAll(/(\S*)\(([^)]+)\)|\S+/g)].map(([file, folder = '', names = file]) => {
    const choices = names.trim().replace(/\s+/g, '|').replace('*', '[^/]+');
    return `^src/${layer}/${folder}(${choices})\\.ts$`;
  });
}

const privateFiles = Object.entries(PUBLIC_FILES).map(([layer, files]) => ({
  name: `${layer}-has-private-files`,
  comment: `Other layers import only the files of src/${layer} that PUBLIC_FILES lists.`,
  severity: 'error',
  from: { path: '^src/', pathNot: `^src/${layer}/` },
  to: { path: `^src/${layer}/`, pathNot: toPublicPaths(layer, files) },
}));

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
    ...privateFiles,
    {
      name: 'replica-parts-know-their-roles',
      comment:
        'A part of a replica knows the state machine by one of the roles in store/machine/roles.ts. Only a fork needs the whole.',
      severity: 'error',
      from: { path: '^src/replication/', pathNot: '/(data-replica|log-groups|replaced-state)\\.ts$' },
      to: { path: '^src/store/machine/(group-state-machine|state-machine)\\.ts$' },
    },
    {
      name: 'primary-is-a-plug-in',
      comment: 'Replicas know the parts of a primary log only through policy/revocable-log.ts.',
      severity: 'error',
      from: { path: '^src/', pathNot: '^src/(node/|replication/log/(primary/|protocols\\.ts$))' },
      to: { path: '^src/replication/log/primary/' },
    },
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
      // Certificates and the audit log are real files too, and follow the same rules. LMDB and processors differ between systems.
      to: {
        path: '^src/env/real/',
        pathNot: '^src/env/real/(permissions|platform/(busy-files|lmdb-checks|processor|system))\\.ts$',
      },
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
      from: { path: '^src/', pathNot: '^src/(client|cli|dashboard|embed|testing)/|^src/index.ts$' },
      to: { path: '^src/client/' },
    },
    {
      name: 'dashboard-runs-in-browsers',
      severity: 'error',
      comment: 'The page shares with the node only what describes the cluster.',
      from: { path: '^src/dashboard/' },
      to: { path: '^src/', pathNot: '^src/(base|client|dashboard|api/status)/' },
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
        'The simulator runs whole nodes, without listeners and the command line. Only sim/resp and the slip of a restore drive Redis connections and restores, and sim/application the calls of bucket handles.',
      from: {
        path: '^sim/',
        pathNot: '^sim/(resp|mutations|application)/|^sim/slips/restore-commands\\.ts$',
      },
      // The presets are data, which the simulator takes from their source.
      to: {
        path: '^src/(api|embed|cli|testing)/|^(bench|test)/',
        pathNot: '^src/cli/up/(presets|sharded)\\.ts$',
      },
    },
    {
      name: 'simulated-connections-stay-narrow',
      severity: 'error',
      comment:
        'Of the servers and the command line, sim/resp, sim/application and the planted bugs need only Redis connections, the restore and the calls of bucket handles.',
      from: { path: '^sim/(resp|mutations|application)/' },
      to: {
        path: '^src/(api|embed|cli|testing)/|^(bench|test)/',
        pathNot:
          '^src/(api/(resp|auth|operations)|cli/backup)/|^src/embed/(call-host|packet|worker-transport|local-reads/[^/]+)\\.ts$',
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
    // Programs in test/packages, the toolchain's fixture and three examples have packages of their own.
    exclude: { path: '^(dist|test/packages|test/process/fixtures/toolchain|examples/(bank|next|service))/' },
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'node', 'default', 'types'],
    },
    moduleSystems: ['es6', 'cjs'],
  },
};
