/** Schemas of the JSON that the HTTP API reads and writes (JSON Schema 2020-12, as in OpenAPI 3.1). */

import { ERRORS } from '../../base/errors.js';
import { KEY_PLACES } from '../../base/key-places.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { ENGINES } from '../../engine/engines.js';
import { MEASURES } from '../../server/rebalancing/types.js';
import { REPLICATIONS } from '../../store/replication/index.js';

/** Exists for the compiler only: no schema has this property. */
declare const VALUE: unique symbol;

/** `Value`: the type that `readJson` returns for this schema. */
export interface Schema<Value = unknown> {
  readonly [keyword: string]: unknown;
  readonly [VALUE]?: Value;
}

type ValueOf<Described> = Described extends Schema<infer Value> ? Value : never;
type Properties = Readonly<Record<string, Schema>>;
type ObjectOf<Given extends Properties> = {
  readonly [Name in keyof Given as Name extends `${string}?` ? never : Name]: ValueOf<Given[Name]>;
} & {
  readonly [Name in keyof Given as Name extends `${infer Plain}?` ? Plain : never]?: ValueOf<Given[Name]>;
};

export const TEXT: Schema<string> = { type: 'string' };
export const COUNT: Schema<number> = { type: 'integer', minimum: 0 };
export const FLAG: Schema<boolean> = { type: 'boolean' };
/** An ETag without its quotes. */
const VERSION: Schema = { type: 'string', pattern: '^[0-9]+$', examples: ['45056'] };
export const DURATION: Schema = { type: 'string', examples: ['500ms', '30s', '2h'] };
const SIZE: Schema = { type: 'string', examples: ['64mb', '1gb'] };
const SLOT: Schema<number> = { type: 'integer', minimum: 0, maximum: SLOT_COUNT - 1 };

export function oneOf<Value extends string>(values: readonly Value[]): Schema<Value> {
  return { type: 'string', enum: values };
}

export function listOf(items: Schema): Schema {
  return { type: 'array', items };
}

export function about<Value>(schema: Schema<Value>, description: string): Schema<Value> {
  return { ...schema, description };
}

export function orNull({ type, ...rest }: Schema): Schema {
  return { type: [type, 'null'], ...rest };
}

/** A property whose name ends with `?` is optional. */
export function objectOf<Given extends Properties>(properties: Given): Schema<ObjectOf<Given>> {
  const names = Object.keys(properties);
  const required = names.filter((name) => !name.endsWith('?'));
  return {
    type: 'object',
    properties: Object.fromEntries(names.map((name) => [name.replace('?', ''), properties[name]])),
    ...(required.length === 0 ? {} : { required }),
  };
}

export function named(name: string): Schema {
  return { $ref: `#/components/schemas/${name}` };
}

const EVENTUAL_POLICY = {
  'n?': COUNT,
  'r?': COUNT,
  'w?': COUNT,
  'readRepair?': FLAG,
  'hintedHandoff?': FLAG,
  'antiEntropy?': FLAG,
  'firstFound?': FLAG,
  'durable?': FLAG,
  'acks?': COUNT,
};
const BOUNDS = { 'maxIdle?': DURATION, 'maxMemory?': SIZE, 'eviction?': TEXT, 'history?': SIZE };
const REPLICATION = oneOf(REPLICATIONS.map(({ name }) => name));
/** An inclusive slot range and the group that owns it. */
export const OWNED_SLOTS = { first: SLOT, last: SLOT, group: COUNT };
const ADDRESSES = { id: TEXT, resp: TEXT, http: TEXT, grpc: TEXT };

export const SCHEMAS: Readonly<Record<string, Schema>> = {
  Problem: {
    description: 'The body of every error response (RFC 9457).',
    ...objectOf({
      type: TEXT,
      title: TEXT,
      status: COUNT,
      detail: TEXT,
      code: oneOf(Object.keys(ERRORS)),
      definite: { ...FLAG, description: 'If false, the request may have taken effect.' },
      retriable: { ...FLAG, description: 'If true, the same request may succeed later.' },
      remedy: TEXT,
    }),
  },
  Bytes: {
    description: 'Text where the bytes are UTF-8, else base64.',
    oneOf: [TEXT, objectOf({ base64: { type: 'string', contentEncoding: 'base64' } })],
  },
  Keys: objectOf({
    keys: listOf(named('Bytes')),
    cursor: { ...orNull(TEXT), description: 'The cursor for the next page, or null on the last page.' },
  }),
  ChangedKeys: objectOf({
    keys: listOf(objectOf({ key: named('Bytes'), version: COUNT })),
    position: about(TEXT, 'The position to send with the next request.'),
    complete: about(FLAG, 'Whether the responses so far cover every write acknowledged before this request.'),
    reset: about(
      FLAG,
      'Earlier changes are no longer available: drop all cached keys and poll without a position.',
    ),
  }),
  Entries: objectOf({
    entries: listOf(objectOf({ key: named('Bytes'), 'value?': named('Bytes'), version: VERSION })),
    cursor: { ...orNull(TEXT), description: 'The cursor for the next page, or null on the last page.' },
  }),
  Operation: {
    oneOf: [
      objectOf({ op: { const: 'get' }, key: named('Bytes') }),
      objectOf({
        op: { const: 'put' },
        key: named('Bytes'),
        value: named('Bytes'),
        'ttl?': DURATION,
        'ifAbsent?': FLAG,
        'ifVersion?': VERSION,
      }),
      objectOf({ op: oneOf(['delete', 'take']), key: named('Bytes'), 'ifVersion?': VERSION }),
      objectOf({ op: { const: 'has' }, key: named('Bytes') }),
      objectOf({ op: { const: 'check' }, key: named('Bytes'), 'ifAbsent?': FLAG, 'ifVersion?': VERSION }),
      objectOf({
        op: { const: 'increment' },
        key: named('Bytes'),
        'by?': { type: 'integer' },
        'ttl?': DURATION,
        'ifAbsent?': FLAG,
        'ifVersion?': VERSION,
      }),
      objectOf({ op: { const: 'touch' }, key: named('Bytes'), ttl: DURATION, 'ifVersion?': VERSION }),
    ],
  },
  OperationResult: objectOf({
    'found?': FLAG,
    'value?': named('Bytes'),
    'version?': VERSION,
    'deleted?': FLAG,
    'changed?': FLAG,
  }),
  Bucket: objectOf({
    id: COUNT,
    name: TEXT,
    replication: REPLICATION,
    linearizable: FLAG,
    recognizesRepeats: FLAG,
    engine: TEXT,
    keys: oneOf(KEY_PLACES),
    'slot?': about(SLOT, 'The slot of all keys, if they live together.'),
    ttl: DURATION,
    ttlMs: COUNT,
    ...EVENTUAL_POLICY,
    ...BOUNDS,
    'maxIdleMs?': COUNT,
    'maxMemoryBytes?': COUNT,
    'historyBytes?': COUNT,
  }),
  NewBucket: objectOf({
    name: TEXT,
    'replication?': REPLICATION,
    'engine?': oneOf(ENGINES),
    'keys?': oneOf(KEY_PLACES),
    'ttl?': DURATION,
    ...EVENTUAL_POLICY,
    ...BOUNDS,
  }),
  BucketChanges: objectOf({ 'ttl?': DURATION, ...EVENTUAL_POLICY, ...BOUNDS }),
  Coordinator: objectOf(ADDRESSES),
  Node: objectOf({
    ...ADDRESSES,
    self: FLAG,
    connected: FLAG,
    roles: listOf(TEXT),
    zone: TEXT,
    weight: { type: 'number' },
    incarnation: TEXT,
    forgot: FLAG,
    joined: FLAG,
    leaving: FLAG,
    spare: FLAG,
    version: orNull(TEXT),
    levels: orNull(objectOf({ lowest: COUNT, highest: COUNT })),
    'handsOverSlots?': COUNT,
    'problem?': TEXT,
  }),
  OwnedSlots: objectOf(OWNED_SLOTS),
  SlotMove: objectOf({ first: SLOT, last: SLOT, fromGroup: COUNT, toGroup: COUNT }),
  Group: objectOf({
    id: COUNT,
    'name?': TEXT,
    'elects?': FLAG,
    members: listOf(TEXT),
    loggers: listOf(TEXT),
    departing: listOf(TEXT),
    leader: orNull(TEXT),
    'formerReplicas?': listOf(listOf(TEXT)),
    slotCount: COUNT,
    slots: listOf(objectOf({ from: SLOT, to: SLOT })),
  }),
  Cluster: objectOf({
    name: orNull(TEXT),
    id: orNull(TEXT),
    epoch: orNull(COUNT),
    topology: TEXT,
    version: TEXT,
    levels: objectOf({ lowest: COUNT, highest: COUNT }),
    level: orNull(COUNT),
    keepsLevelMs: orNull(COUNT),
    timeMs: { type: ['number', 'null'] },
    self: TEXT,
    phase: TEXT,
    reason: TEXT,
    ready: FLAG,
    obstacles: listOf(
      objectOf({
        text: TEXT,
        'group?': COUNT,
        'replication?': TEXT,
        'isLeaderless?': FLAG,
        'advice?': TEXT,
        'isCovered?': FLAG,
      }),
    ),
    waitsFor: listOf(TEXT),
    filling: FLAG,
    nodes: listOf(named('Node')),
    groups: listOf(named('Group')),
    buckets: listOf(named('Bucket')),
  }),
  EarlierCluster: objectOf({
    name: TEXT,
    id: TEXT,
    epoch: COUNT,
    nodes: listOf(objectOf({ id: TEXT, resp: TEXT, http: TEXT, grpc: TEXT, roles: listOf(TEXT) })),
    groups: listOf(
      objectOf({ id: COUNT, members: listOf(TEXT), slots: listOf(objectOf({ from: SLOT, to: SLOT })) }),
    ),
    buckets: listOf(named('Bucket')),
  }),
  MoveProgress: objectOf({
    movingSlots: COUNT,
    movedSlots: COUNT,
    secondsLeft: { type: ['number', 'null'] },
    paused: FLAG,
  }),
  Rebalancing: objectOf({
    by: oneOf(MEASURES),
    dryRun: FLAG,
    epoch: COUNT,
    groups: listOf(objectOf({ group: COUNT, before: { type: 'number' }, after: { type: 'number' } })),
    moves: listOf(
      objectOf({ fromGroup: COUNT, toGroup: COUNT, slots: listOf(objectOf({ first: SLOT, last: SLOT })) }),
    ),
    movedSlots: COUNT,
    movedBytes: { type: 'number' },
    hotSlots: listOf(objectOf({ slot: SLOT, group: COUNT, amount: { type: 'number' } })),
  }),
  Primary: objectOf({ group: COUNT, 'name?': TEXT, primary: orNull(TEXT), members: listOf(TEXT) }),
  Shard: objectOf({ name: TEXT, address: TEXT, 'replicas?': listOf(TEXT) }),
  Shards: objectOf({
    shards: listOf(named('Shard')),
    isResharding: FLAG,
    'leaving?': listOf(named('Shard')),
  }),
};
