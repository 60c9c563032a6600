/**
 * Every key that a configuration file may have, with its rule and its default. Keys of features that this version lacks are here
 * too, so that they are checked as strictly as the others before `unsupported.ts` rejects them.
 *
 * The message of a rule says which value is expected, and not only that the given one is wrong.
 */

import * as z from 'zod';
import { DEFAULT_RULES, DEFAULT_USER, isUserName, PASSWORD_HASH } from '../access/user.js';
import { KEY_MAPPINGS } from '../base/key-mapping.js';
import { LIMITS } from '../base/limits.js';
import { formatAddress, isDialableHost, normalizeHost, parseAddress } from '../base/network/address.js';
import { SLOT_COUNT } from '../base/slots.js';
import { DEFAULT_ENGINE, ENGINES } from '../engine/engines.js';
import { REPLICATIONS } from '../keyspace/replication-kinds/index.js';
import { PLACEMENT_NAMES } from '../placement/index.js';
import { FOUNDING_RULES, TOPOLOGY_NAMES } from '../topology/names.js';
import { clusterSecretSetting } from './cluster-secret.js';
import {
  DEFAULT_MASTER_NAME,
  DEFAULT_MOVE_BYTES_PER_SECOND,
  DEFAULT_QUORUM,
  DEFAULT_RAISE_LEVEL_AFTER_MS,
  DEFAULT_SENTINEL,
  FIRST_BUCKETS,
} from './types.js';
import { formatDuration, formatSize, parseDurationMs, parseSizeBytes } from './units.js';

/** In many languages `10.000` is ten thousand, so it is not read as the whole number 10. */
function hasThousandsDot(value: unknown): boolean {
  return typeof value === 'string' && /^[1-9]\d{0,2}\.000$/.test(value.trim());
}

function duration(range: { readonly minMs: number; readonly maxMs: number }) {
  return z
    .union([z.string(), z.number()])
    .transform((value, context) => {
      const durationMs = parseDurationMs(String(coerceNumber(value)));
      if (durationMs === undefined) {
        context.addIssue({
          code: 'custom',
          message: 'must be a duration with its unit, such as 500ms, 10s or 30m',
        });
        return z.NEVER;
      }
      if (durationMs < range.minMs || durationMs > range.maxMs) {
        const bounds = `${formatDuration(range.minMs)} and ${formatDuration(range.maxMs)}`;
        context.addIssue({ code: 'custom', message: `must lie between ${bounds}` });
        return z.NEVER;
      }
      return durationMs;
    })
    .describe('duration');
}

function size(range: { readonly minBytes: number; readonly maxBytes: number }) {
  return z.union([z.string(), z.number()]).transform((value, context) => {
    const sizeBytes = parseSizeBytes(String(coerceNumber(value)));
    if (sizeBytes === undefined || hasThousandsDot(value)) {
      context.addIssue({ code: 'custom', message: 'must be a size such as 100b, 64kb, 128mb or 1gb' });
      return z.NEVER;
    }
    if (sizeBytes < range.minBytes || sizeBytes > range.maxBytes) {
      const bounds = `${formatSize(range.minBytes)} and ${formatSize(range.maxBytes)}`;
      context.addIssue({ code: 'custom', message: `must lie between ${bounds}` });
      return z.NEVER;
    }
    return sizeBytes;
  });
}

/**
 * Accepts one of several words, in upper or lower case. `later` are words for features that this version lacks: they are accepted
 * so that `unsupported.ts` can name the feature, but errors do not suggest them.
 */
function enumSetting<const Value extends string, const Later extends string = never>(
  values: readonly Value[],
  later: readonly Later[] = [],
) {
  const known: readonly (Value | Later)[] = [...values, ...later];
  return z.preprocess(
    (value) => {
      const normalized = typeof value === 'string' ? value.trim().toLowerCase() : value;
      return known.find((one) => one === normalized) ?? value;
    },
    z.enum(known, { error: () => `must be one of ${values.join(', ')}` }),
  );
}

/** Numbers in a file arrive as text, quoted or not. The notations of YAML and of JavaScript are accepted. */
function coerceNumber(value: unknown): unknown {
  if (typeof value !== 'string' || value.trim() === '') return value;
  return Number.isFinite(Number(value)) ? Number(value) : value;
}

/**
 * Accepts text. A value of type number can only come from a program, because numbers in a file arrive as text, so the error
 * asks for quotes.
 */
function text(wanted: string) {
  return z.string({
    error: ({ input }) => `must be ${wanted}${typeof input === 'number' ? ', in quotes' : ''}`,
  });
}

function integer(min: number, max: number) {
  const message = `must be a whole number from ${min} to ${max}`;
  return z.preprocess(
    (value) => (max >= 1000 && hasThousandsDot(value) ? value : coerceNumber(value)),
    z
      .int({ error: () => message })
      .min(min, { error: message })
      .max(max, { error: message }),
  );
}

const address = text('an address host:port').transform((value, context) => {
  const parsed = parseAddress(value);
  if (parsed !== undefined) return formatAddress(parsed.host, parsed.port);
  context.addIssue({
    code: 'custom',
    message: 'must be an address host:port, with a port from 0 to 65535 (IPv6 in brackets: [::1]:9001)',
  });
  return z.NEVER;
});

const host = text('a host name or address, without a port').transform((value, context) => {
  const normal = normalizeHost(value);
  if (normal !== undefined) return normal;
  context.addIssue({ code: 'custom', message: 'must be a host name or address, without a port' });
  return z.NEVER;
});

/** Accepts a list of words, also as one string such as `a, b`, which is easier to write with `--set`. */
export function listSetting<Item extends z.ZodType>(item: Item) {
  return z.preprocess(
    (value) =>
      typeof value === 'string'
        ? value
            .split(',')
            .map((part) => part.trim())
            .filter((part) => part !== '')
        : value,
    z.array(item, { error: () => 'must be a list' }),
  );
}

const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]*$/;

function name(what: string, maxLength: number) {
  const wanted = `${what}: letters, digits, '.', '_' and '-', at most ${maxLength} of them, starting with a letter or digit`;
  return text(wanted).refine((value) => NAME.test(value) && value.length <= maxLength, {
    error: `must be ${wanted}`,
  });
}

/** The buckets that every cluster has need not be listed, so fewer than the limit may be. */
const MAX_LISTED_BUCKETS = LIMITS.maxBuckets - FIRST_BUCKETS.length;

const ONE_DAY_MS = 86_400_000;
const MAX_TTL_MS = 100 * 365 * ONE_DAY_MS;
/** After a migration, the load of the moved slots must be measured again before the next rebalancing. */
const MIN_REBALANCE_INTERVAL_MS = 30_000;

const SWITCH_VALUES: Readonly<Record<string, boolean>> = {
  ...{ on: true, yes: true, true: true },
  ...{ off: false, no: false, false: false },
};

/** `on` and `off` are easier to read on a command line, but are plain words in YAML 1.2. */
const onOrOff = z.preprocess(
  (value) => (typeof value === 'string' ? (SWITCH_VALUES[value.trim().toLowerCase()] ?? value) : value),
  z.boolean({ error: () => 'must be true or false' }),
);

/** The keys of a bucket that can be changed while data is in it. Absent keys stay unchanged. */
const changeableOfBucket = {
  ttl: duration({ minMs: 0, maxMs: MAX_TTL_MS }).optional(),
  n: integer(1, 16).optional(),
  r: integer(1, 16).optional(),
  w: integer(1, 16).optional(),
  maxIdle: duration({ minMs: 0, maxMs: MAX_TTL_MS }).optional(),
  maxMemory: size({ minBytes: 0, maxBytes: 1024 ** 5 }).optional(),
  eviction: enumSetting(['noeviction', 'lru', 'lfu']).optional(),
  history: size({ minBytes: 0, maxBytes: 1024 ** 5 }).optional(),
  readRepair: onOrOff.optional(),
  hintedHandoff: onOrOff.optional(),
  antiEntropy: onOrOff.optional(),
  acks: z
    .preprocess(
      coerceNumber,
      z.union([z.literal(0), z.literal(1), z.literal('all')], { error: () => 'must be 0, 1 or all' }),
    )
    .optional(),
  firstFound: onOrOff.optional(),
  durable: onOrOff.optional(),
};

export const bucketChangesSchema = z.strictObject(changeableOfBucket);

/** A bucket, in the file and in the bodies of HTTP requests. */
export const bucketSchema = z.strictObject({
  name: name('a bucket name', LIMITS.maxBucketNameBytes),
  replication: enumSetting(REPLICATIONS.map(({ name }) => name)).default('raft'),
  engine: enumSetting(ENGINES, ['level']).default(DEFAULT_ENGINE),
  keys: enumSetting(KEY_MAPPINGS).optional(),
  ...changeableOfBucket,
  ttl: duration({ minMs: 0, maxMs: MAX_TTL_MS }).default(0),
});

/** Accepts a list of Slack identifiers, or `*`. */
function slackIds(what: string, pattern: RegExp) {
  const message = `must be ${what}, or '*' for all`;
  return listSetting(
    z
      .string({ error: () => message })
      .refine((value) => value === '*' || pattern.test(value), { error: message }),
  );
}

function nonEmpty<Item extends z.ZodType>(list: Item) {
  return list.refine((value) => !Array.isArray(value) || value.length > 0, { error: 'must not be empty' });
}

const slackPermissionSchema = z.strictObject({
  users: nonEmpty(slackIds("a member's ID such as U012AB3CD", /^[UW][A-Z0-9]{2,}$/)),
  channels: nonEmpty(slackIds("a channel's ID such as C012AB3CD", /^[CDG][A-Z0-9]{2,}$/)).default(['*']),
  teams: nonEmpty(slackIds("a workspace's ID such as T012AB3CD", /^[TE][A-Z0-9]{2,}$/)).default(['*']),
  bucket: nonEmpty(
    listSetting(
      text('a bucket name').refine((value) => value === '*' || NAME.test(value), {
        error: "must be a bucket name, or '*' for all",
      }),
    ),
  ).default(['default']),
  allow: nonEmpty(listSetting(enumSetting(['get', 'put', 'del']))),
});

const userName = text('a user name').refine(isUserName, { error: 'must be a user name, without spaces' });

const masterName = text('a name').regex(/^[!-~]{1,128}$/, {
  error: 'must have 1 to 128 ASCII characters, and no spaces',
});

function isDialableAddress(value: string): boolean {
  const parsed = parseAddress(value);
  return parsed !== undefined && parsed.port !== 0 && isDialableHost(parsed.host);
}

const slackSchema = z.strictObject({
  listen: address.default('127.0.0.1:3000'),
  signingSecret: text("the Slack app's signing secret").min(1, { error: 'must not be empty' }).optional(),
  botToken: text("the Slack app's bot token")
    .refine((value) => value.startsWith('xoxb-'), { error: 'must be a bot token, which begins with xoxb-' })
    .optional(),
  responseType: enumSetting(['ephemeral', 'in_channel']).default('ephemeral'),
  user: userName.optional(),
  permissions: z
    .array(slackPermissionSchema, { error: () => 'must be a list of permissions' })
    .max(LIMITS.maxSlackPermissions, { error: `must have at most ${LIMITS.maxSlackPermissions} entries` })
    .default([]),
});

/** A shard of the topology `static`. Its index is its position in the list. */
export const shardSchema = z.strictObject({
  name: text('the name of the shard'),
  address,
  replicas: listSetting(address).default([]),
});

const userSchema = z
  .strictObject({
    name: userName,
    password: text('a password').min(1, { error: 'must not be empty' }).optional(),
    passwordHash: text('what `quoin user hash` prints')
      .refine((value) => PASSWORD_HASH.test(value), { error: 'must be what `quoin user hash` prints' })
      .optional(),
    rules: text('rules of ACL SETUSER').default(DEFAULT_RULES.join(' ')),
  })
  .superRefine(({ name: user, password, passwordHash }, context) => {
    if (password !== undefined && passwordHash !== undefined)
      context.addIssue({ code: 'custom', message: 'give password or passwordHash, not both' });
    if (password === undefined && passwordHash === undefined && user !== DEFAULT_USER)
      context.addIssue({
        code: 'custom',
        message: 'needs password or passwordHash; without one the user cannot log in',
      });
  });

const origin = text('an origin').transform((value, context) => {
  const url = URL.canParse(value) ? new URL(value) : undefined;
  if (
    url !== undefined &&
    /^https?:$/.test(url.protocol) &&
    value.replace(/\/$/, '').toLowerCase() === url.origin
  )
    return url.origin;
  context.addIssue({ code: 'custom', message: 'must be an origin such as https://console.example.com' });
  return z.NEVER;
});

export const configurationSchema = z.strictObject({
  node: z
    .strictObject({
      id: name('a node name', 64).default('n1'),
      dataDir: text('a path').min(1, { error: 'must not be empty' }).optional(),
      roles: nonEmpty(listSetting(enumSetting(['storage', 'coordinator', 'log', 'map']))).default([
        'storage',
        'coordinator',
      ]),
      zone: text('a word').max(64, { error: 'must have at most 64 characters' }).default(''),
      weight: z
        .preprocess(
          coerceNumber,
          z
            .number({ error: () => 'must be a number' })
            .positive({ error: 'must be greater than 0' })
            .max(LIMITS.maxNodeWeight, { error: `must be at most ${LIMITS.maxNodeWeight}` }),
        )
        .default(1),
      spare: onOrOff.default(false),
      virtualNodes: integer(1, LIMITS.maxVirtualNodes).optional(),
      positions: listSetting(integer(0, SLOT_COUNT - 1)).default([]),
    })
    .prefault({}),
  listen: z
    .strictObject({
      resp: address.default('127.0.0.1:7001'),
      http: address.default('127.0.0.1:8001'),
      grpc: address.default('127.0.0.1:9001'),
      sentinel: address.optional(),
    })
    .prefault({}),
  advertise: host
    .refine(isDialableHost, {
      error:
        'must be a host by which others reach this node, such as 10.0.0.1; 0.0.0.0 and :: belong in listen',
    })
    .optional(),
  cluster: z
    .strictObject({
      name: name('a cluster name', 64).default('quoin'),
      topology: enumSetting(TOPOLOGY_NAMES).default('managed'),
      join: listSetting(address).default([]),
      founding: enumSetting(FOUNDING_RULES).default('all'),
      secret: clusterSecretSetting.default([]),
      shards: z.array(shardSchema, { error: () => 'must be a list of shards' }).default([]),
      replicas: integer(1, 16).default(3),
      placement: enumSetting(PLACEMENT_NAMES).default('balanced'),
      databases: integer(1, LIMITS.maxDatabases).optional(),
      leaseReads: onOrOff.default(false),
      electionTimeout: duration({ minMs: 50, maxMs: 60_000 }).optional(),
      leaderSilence: duration({ minMs: 50, maxMs: 60_000 }).optional(),
      heartbeatInterval: duration({ minMs: 10, maxMs: 20_000 }).default(100),
      replaceAfter: duration({ minMs: 0, maxMs: 30 * ONE_DAY_MS }).default(0),
      raiseLevelAfter: z
        .preprocess(
          (value) => (value === 'never' ? undefined : value),
          duration({ minMs: 0, maxMs: 30 * ONE_DAY_MS }).optional(),
        )
        .transform((afterMs) => afterMs ?? Number.POSITIVE_INFINITY)
        .default(DEFAULT_RAISE_LEVEL_AFTER_MS),
      successors: integer(1, 32).optional(),
      rebalanceEvery: z
        .preprocess(
          (value) => (value === 'never' ? 0 : value),
          duration({ minMs: 0, maxMs: 30 * ONE_DAY_MS }),
        )
        .refine((everyMs) => everyMs === 0 || everyMs >= MIN_REBALANCE_INTERVAL_MS, {
          error: `must be at least ${formatDuration(MIN_REBALANCE_INTERVAL_MS)}, or never`,
        })
        .default(0),
      moveRate: size({ minBytes: 1024, maxBytes: 1024 ** 4 }).default(DEFAULT_MOVE_BYTES_PER_SECOND),
    })
    .prefault({}),
  storage: z
    .strictObject({
      sync: enumSetting(['always', 'interval', 'never']).default('always'),
      mirrorDir: text('a path').min(1, { error: 'must not be empty' }).optional(),
      checkpointInterval: duration({ minMs: 100, maxMs: ONE_DAY_MS }).default(60_000),
      scrubInterval: z
        .preprocess(
          (value) => (value === 'never' ? 0 : value),
          duration({ minMs: 0, maxMs: 365 * ONE_DAY_MS }),
        )
        .default(ONE_DAY_MS),
      syncStrategy: enumSetting(['auto', 'blocking', 'background']).default('auto'),
    })
    .prefault({}),
  quorum: z
    .strictObject({
      timeout: duration({ minMs: 10, maxMs: 60_000 }).default(DEFAULT_QUORUM.timeoutMs),
      maxClockDrift: duration({ minMs: 10, maxMs: ONE_DAY_MS }).default(DEFAULT_QUORUM.maxClockDriftMs),
      readRepairChance: z
        .preprocess(
          coerceNumber,
          z
            .number({ error: () => 'must be a number from 0 to 1' })
            .min(0, { error: 'must be a number from 0 to 1' })
            .max(1, { error: 'must be a number from 0 to 1' }),
        )
        .default(DEFAULT_QUORUM.readRepairChance),
      tombstoneGrace: duration({ minMs: 0, maxMs: MAX_TTL_MS }).default(DEFAULT_QUORUM.tombstoneGraceMs),
      maxHintAge: duration({ minMs: 0, maxMs: MAX_TTL_MS }).default(DEFAULT_QUORUM.maxHintAgeMs),
      maxHintBytes: size({ minBytes: 0, maxBytes: 1024 ** 5 }).default(DEFAULT_QUORUM.maxHintBytes),
      hintRate: size({ minBytes: 1024, maxBytes: 1024 ** 4 }).default(DEFAULT_QUORUM.hintBytesPerSecond),
      repairInterval: duration({ minMs: 100, maxMs: ONE_DAY_MS }).default(DEFAULT_QUORUM.repairIntervalMs),
      repairRate: size({ minBytes: 1024, maxBytes: 1024 ** 4 }).default(DEFAULT_QUORUM.repairBytesPerSecond),
    })
    .prefault({}),
  buckets: z
    .array(bucketSchema, { error: () => 'must be a list of buckets' })
    .max(MAX_LISTED_BUCKETS, { error: `must have at most ${MAX_LISTED_BUCKETS} entries` })
    .default([]),
  security: z
    .strictObject({
      tls: z
        .strictObject({
          cert: text('a path').min(1, { error: 'must not be empty' }),
          key: text('a path').min(1, { error: 'must not be empty' }).optional(),
          ca: text('a path').min(1, { error: 'must not be empty' }).optional(),
          optional: onOrOff.default(false),
          requireClientCertificate: onOrOff.default(false),
          authority: text('a path').min(1, { error: 'must not be empty' }).optional(),
        })
        .optional(),
      users: z
        .array(userSchema, { error: () => 'must be a list of users' })
        .max(LIMITS.maxUsers, { error: `must have at most ${LIMITS.maxUsers} entries` })
        .default([]),
      audit: text("'log' or a path").min(1, { error: 'must not be empty' }).optional(),
      origins: listSetting(origin).default([]),
      hosts: listSetting(host).default([]),
      httpOnRespPort: onOrOff.default(true),
      trustedNetwork: onOrOff.default(false),
    })
    .prefault({}),
  limits: z
    .strictObject({
      memory: size({ minBytes: LIMITS.minMemoryBytes, maxBytes: 2 ** 46 }).optional(),
      maxKeyBytes: size({ minBytes: 1, maxBytes: LIMITS.maxKeyBytes }).default(LIMITS.maxKeyBytes),
      maxValueBytes: size({ minBytes: 1, maxBytes: LIMITS.maxValueBytes }).default(LIMITS.maxValueBytes),
      maxConnections: integer(1, 1_000_000).default(LIMITS.maxConnections),
      maxConnectionsPerAddress: integer(1, 1_000_000).optional(),
      maxConnectionsPerUser: integer(1, 1_000_000).optional(),
      idleTimeout: duration({ minMs: 0, maxMs: 365 * ONE_DAY_MS }).default(0),
      scriptTimeout: duration({ minMs: 10, maxMs: LIMITS.maxScriptTimeoutMs }).default(
        LIMITS.scriptTimeoutMs,
      ),
    })
    .prefault({}),
  log: z
    .strictObject({
      level: enumSetting(['trace', 'debug', 'info', 'warn', 'error', 'silent']).default('info'),
      format: enumSetting(['json', 'text']).default('text'),
    })
    .prefault({}),
  sentinel: z
    .strictObject({
      // A name may have commas, so a text is never split into a list.
      masterName: z
        .union([masterName, z.array(masterName).min(1, { error: 'must have at least one name' })], {
          error: 'must be a name or a list of names',
        })
        .default(DEFAULT_MASTER_NAME),
      announce: address
        .refine(isDialableAddress, {
          error: 'must be an address at which clients reach this node, such as 127.0.0.1:7002',
        })
        .optional(),
      announcePort: integer(1, 65_535).optional(),
      allowAnonymous: onOrOff.default(DEFAULT_SENTINEL.allowAnonymous),
    })
    .prefault({}),
  slack: slackSchema.optional(),
});

/** The file's content after the rules were applied, still in the structure of the file. */
export type ConfigurationDocument = z.output<typeof configurationSchema>;
export type BucketDocument = z.output<typeof bucketSchema>;
export type BucketChangesDocument = z.output<typeof bucketChangesSchema>;
