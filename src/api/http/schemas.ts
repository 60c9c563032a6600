/** Schemas of the JSON that the HTTP API reads and writes (JSON Schema 2020-12, as in OpenAPI 3.1). */

import { ERRORS } from '../../base/errors.js';
import { KEY_MAPPINGS } from '../../base/key-mapping.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { ENGINES } from '../../engine/engines.js';
import { REPLICATIONS } from '../../keyspace/replication-kinds/index.js';
import { MEASURES } from '../../services/rebalance/types.js';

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

export const STRING_SCHEMA: Schema<string> = { type: 'string' };
export const COUNT_SCHEMA: Schema<number> = { type: 'integer', minimum: 0 };
export const BOOLEAN_SCHEMA: Schema<boolean> = { type: 'boolean' };
/** An ETag without its quotes. */
const VERSION: Schema = { type: 'string', pattern: '^[0-9]+$', examples: ['45056'] };
export const DURATION: Schema = { type: 'string', examples: ['500ms', '30s', '2h'] };
const SIZE: Schema = { type: 'string', examples: ['64mb', '1gb'] };
const SLOT: Schema<number> = { type: 'integer', minimum: 0, maximum: SLOT_COUNT - 1 };

export function enumSchema<Value extends string>(values: readonly Value[]): Schema<Value> {
  return { type: 'string', enum: values };
}

export function arraySchema(items: Schema): Schema {
  return { type: 'array', items };
}

export function withDescription<Value>(schema: Schema<Value>, description: string): Schema<Value> {
  return { ...schema, description };
}

export function orNull({ type, ...rest }: Schema): Schema {
  return { type: [type, 'null'], ...rest };
}

/** A property whose name ends with `?` is optional. */
export function objectSchema<Given extends Properties>(properties: Given): Schema<ObjectOf<Given>> {
  const names = Object.keys(properties);
  const required = names.filter((name) => !name.endsWith('?'));
  return {
    type: 'object',
    properties: Object.fromEntries(names.map((name) => [name.replace('?', ''), properties[name]])),
    ...(required.length === 0 ? {} : { required }),
  };
}

export function schemaRef(name: string): Schema {
  return { $ref: `#/components/schemas/${name}` };
}

const EVENTUAL_POLICY = {
  'n?': COUNT_SCHEMA,
  'r?': COUNT_SCHEMA,
  'w?': COUNT_SCHEMA,
  'readRepair?': BOOLEAN_SCHEMA,
  'hintedHandoff?': BOOLEAN_SCHEMA,
  'antiEntropy?': BOOLEAN_SCHEMA,
  'firstFound?': BOOLEAN_SCHEMA,
  'durable?': BOOLEAN_SCHEMA,
  'acks?': COUNT_SCHEMA,
};
const BOUNDS = { 'maxIdle?': DURATION, 'maxMemory?': SIZE, 'eviction?': STRING_SCHEMA, 'history?': SIZE };
const REPLICATION = enumSchema(REPLICATIONS.map(({ name }) => name));
/** An inclusive slot range and the group that owns it. */
export const OWNED_SLOTS = { first: SLOT, last: SLOT, group: COUNT_SCHEMA };
const ADDRESSES = { id: STRING_SCHEMA, resp: STRING_SCHEMA, http: STRING_SCHEMA, grpc: STRING_SCHEMA };

const LEADER_CHANGE = objectSchema({
  group: COUNT_SCHEMA,
  log: COUNT_SCHEMA,
  term: COUNT_SCHEMA,
  from: STRING_SCHEMA,
  to: STRING_SCHEMA,
  reason: STRING_SCHEMA,
  atMs: { type: 'number' },
});

export const SCHEMAS: Readonly<Record<string, Schema>> = {
  Problem: {
    description: 'The body of every error response (RFC 9457).',
    ...objectSchema({
      type: STRING_SCHEMA,
      title: STRING_SCHEMA,
      status: COUNT_SCHEMA,
      detail: STRING_SCHEMA,
      code: enumSchema(Object.keys(ERRORS)),
      definite: { ...BOOLEAN_SCHEMA, description: 'If false, the request may have taken effect.' },
      retriable: { ...BOOLEAN_SCHEMA, description: 'If true, the same request may succeed later.' },
      remedy: STRING_SCHEMA,
    }),
  },
  Bytes: {
    description: 'Text where the bytes are UTF-8, else base64.',
    oneOf: [STRING_SCHEMA, objectSchema({ base64: { type: 'string', contentEncoding: 'base64' } })],
  },
  Keys: objectSchema({
    keys: arraySchema(schemaRef('Bytes')),
    cursor: {
      ...orNull(STRING_SCHEMA),
      description: 'The cursor for the next page, or null on the last page.',
    },
  }),
  ChangedKeys: objectSchema({
    keys: arraySchema(objectSchema({ key: schemaRef('Bytes'), version: COUNT_SCHEMA })),
    position: withDescription(STRING_SCHEMA, 'The position to send with the next request.'),
    complete: withDescription(
      BOOLEAN_SCHEMA,
      'Whether the responses so far cover every write acknowledged before this request.',
    ),
    reset: withDescription(
      BOOLEAN_SCHEMA,
      'Earlier changes are no longer available: drop all cached keys and poll without a position.',
    ),
  }),
  Entries: objectSchema({
    entries: arraySchema(
      objectSchema({ key: schemaRef('Bytes'), 'value?': schemaRef('Bytes'), version: VERSION }),
    ),
    cursor: {
      ...orNull(STRING_SCHEMA),
      description: 'The cursor for the next page, or null on the last page.',
    },
  }),
  Operation: {
    oneOf: [
      objectSchema({ op: { const: 'get' }, key: schemaRef('Bytes') }),
      objectSchema({
        op: { const: 'put' },
        key: schemaRef('Bytes'),
        value: schemaRef('Bytes'),
        'ttl?': DURATION,
        'keepTtl?': BOOLEAN_SCHEMA,
        'ifAbsent?': BOOLEAN_SCHEMA,
        'ifVersion?': VERSION,
      }),
      objectSchema({ op: enumSchema(['delete', 'take']), key: schemaRef('Bytes'), 'ifVersion?': VERSION }),
      objectSchema({ op: { const: 'has' }, key: schemaRef('Bytes') }),
      objectSchema({
        op: { const: 'check' },
        key: schemaRef('Bytes'),
        'ifAbsent?': BOOLEAN_SCHEMA,
        'ifVersion?': VERSION,
      }),
      objectSchema({
        op: { const: 'increment' },
        key: schemaRef('Bytes'),
        'by?': { type: 'integer' },
        'ttl?': DURATION,
        'ifAbsent?': BOOLEAN_SCHEMA,
        'ifVersion?': VERSION,
      }),
      objectSchema({
        op: { const: 'command' },
        key: schemaRef('Bytes'),
        name: STRING_SCHEMA,
        'args?': arraySchema({ oneOf: [schemaRef('Bytes'), { type: 'number' }] }),
      }),
      objectSchema({
        op: { const: 'checkRange' },
        'from?': schemaRef('Bytes'),
        'to?': schemaRef('Bytes'),
        count: COUNT_SCHEMA,
      }),
      objectSchema({ op: { const: 'touch' }, key: schemaRef('Bytes'), ttl: DURATION, 'ifVersion?': VERSION }),
    ],
  },
  OperationResult: objectSchema({
    'found?': BOOLEAN_SCHEMA,
    'value?': schemaRef('Bytes'),
    'version?': VERSION,
    'deleted?': BOOLEAN_SCHEMA,
    'changed?': BOOLEAN_SCHEMA,
    'reply?': { description: 'The reply of a command, in the shapes of RESP2.' },
  }),
  Bucket: objectSchema({
    id: COUNT_SCHEMA,
    name: STRING_SCHEMA,
    replication: REPLICATION,
    linearizable: BOOLEAN_SCHEMA,
    recognizesRepeats: BOOLEAN_SCHEMA,
    engine: STRING_SCHEMA,
    keys: enumSchema(KEY_MAPPINGS),
    'slot?': withDescription(SLOT, 'The slot of all keys, if they live together.'),
    'alwaysSpread?': withDescription(BOOLEAN_SCHEMA, 'No bucket of this cluster can keep its keys together.'),
    ttl: DURATION,
    ttlMs: COUNT_SCHEMA,
    ...EVENTUAL_POLICY,
    ...BOUNDS,
    'maxIdleMs?': COUNT_SCHEMA,
    'maxMemoryBytes?': COUNT_SCHEMA,
    'historyBytes?': COUNT_SCHEMA,
  }),
  NewBucket: objectSchema({
    name: STRING_SCHEMA,
    'replication?': REPLICATION,
    'engine?': enumSchema(ENGINES),
    'keys?': enumSchema(KEY_MAPPINGS),
    'ttl?': DURATION,
    ...EVENTUAL_POLICY,
    ...BOUNDS,
  }),
  BucketChanges: objectSchema({ 'ttl?': DURATION, ...EVENTUAL_POLICY, ...BOUNDS }),
  Coordinator: objectSchema(ADDRESSES),
  Node: objectSchema({
    ...ADDRESSES,
    self: BOOLEAN_SCHEMA,
    connected: BOOLEAN_SCHEMA,
    roles: arraySchema(STRING_SCHEMA),
    zone: STRING_SCHEMA,
    weight: { type: 'number' },
    incarnation: STRING_SCHEMA,
    forgot: BOOLEAN_SCHEMA,
    joined: BOOLEAN_SCHEMA,
    leaving: BOOLEAN_SCHEMA,
    spare: BOOLEAN_SCHEMA,
    version: orNull(STRING_SCHEMA),
    levels: orNull(objectSchema({ lowest: COUNT_SCHEMA, highest: COUNT_SCHEMA })),
    'handsOverSlots?': COUNT_SCHEMA,
    'problem?': STRING_SCHEMA,
    'waitReason?': STRING_SCHEMA,
  }),
  OwnedSlots: objectSchema(OWNED_SLOTS),
  SlotMove: objectSchema({ first: SLOT, last: SLOT, fromGroup: COUNT_SCHEMA, toGroup: COUNT_SCHEMA }),
  Group: objectSchema({
    id: COUNT_SCHEMA,
    'name?': STRING_SCHEMA,
    'elects?': BOOLEAN_SCHEMA,
    members: arraySchema(STRING_SCHEMA),
    loggers: arraySchema(STRING_SCHEMA),
    departing: arraySchema(STRING_SCHEMA),
    leader: orNull(STRING_SCHEMA),
    'formerReplicas?': arraySchema(arraySchema(STRING_SCHEMA)),
    slotCount: COUNT_SCHEMA,
    slots: arraySchema(objectSchema({ from: SLOT, to: SLOT })),
  }),
  Cluster: objectSchema({
    name: orNull(STRING_SCHEMA),
    id: orNull(STRING_SCHEMA),
    epoch: orNull(COUNT_SCHEMA),
    topology: STRING_SCHEMA,
    version: STRING_SCHEMA,
    levels: objectSchema({ lowest: COUNT_SCHEMA, highest: COUNT_SCHEMA }),
    level: orNull(COUNT_SCHEMA),
    keepsLevelMs: orNull(COUNT_SCHEMA),
    levelKeptBy: orNull(STRING_SCHEMA),
    timeMs: { type: ['number', 'null'] },
    runId: STRING_SCHEMA,
    self: STRING_SCHEMA,
    phase: STRING_SCHEMA,
    reason: STRING_SCHEMA,
    ready: BOOLEAN_SCHEMA,
    obstacles: arraySchema(
      objectSchema({
        text: STRING_SCHEMA,
        'group?': COUNT_SCHEMA,
        'replication?': STRING_SCHEMA,
        'isLeaderless?': BOOLEAN_SCHEMA,
        'advice?': STRING_SCHEMA,
        'isCovered?': BOOLEAN_SCHEMA,
      }),
    ),
    'lastTransfer?': LEADER_CHANGE,
    'lastElection?': LEADER_CHANGE,
    waitsFor: arraySchema(STRING_SCHEMA),
    filling: BOOLEAN_SCHEMA,
    nodes: arraySchema(schemaRef('Node')),
    groups: arraySchema(schemaRef('Group')),
    buckets: arraySchema(schemaRef('Bucket')),
  }),
  EarlierCluster: objectSchema({
    name: STRING_SCHEMA,
    id: STRING_SCHEMA,
    epoch: COUNT_SCHEMA,
    nodes: arraySchema(
      objectSchema({
        id: STRING_SCHEMA,
        resp: STRING_SCHEMA,
        http: STRING_SCHEMA,
        grpc: STRING_SCHEMA,
        roles: arraySchema(STRING_SCHEMA),
      }),
    ),
    groups: arraySchema(
      objectSchema({
        id: COUNT_SCHEMA,
        members: arraySchema(STRING_SCHEMA),
        slots: arraySchema(objectSchema({ from: SLOT, to: SLOT })),
      }),
    ),
    buckets: arraySchema(schemaRef('Bucket')),
  }),
  MoveProgress: objectSchema({
    movingSlots: COUNT_SCHEMA,
    movedSlots: COUNT_SCHEMA,
    'keptSlots?': COUNT_SCHEMA,
    secondsLeft: { type: ['number', 'null'] },
    paused: BOOLEAN_SCHEMA,
  }),
  Rebalancing: objectSchema({
    by: enumSchema(MEASURES),
    dryRun: BOOLEAN_SCHEMA,
    epoch: COUNT_SCHEMA,
    groups: arraySchema(
      objectSchema({ group: COUNT_SCHEMA, before: { type: 'number' }, after: { type: 'number' } }),
    ),
    moves: arraySchema(
      objectSchema({
        fromGroup: COUNT_SCHEMA,
        toGroup: COUNT_SCHEMA,
        slots: arraySchema(objectSchema({ first: SLOT, last: SLOT })),
      }),
    ),
    movedSlots: COUNT_SCHEMA,
    movedBytes: { type: 'number' },
    hotSlots: arraySchema(objectSchema({ slot: SLOT, group: COUNT_SCHEMA, amount: { type: 'number' } })),
  }),
  Primary: objectSchema({
    group: COUNT_SCHEMA,
    'name?': STRING_SCHEMA,
    primary: orNull(STRING_SCHEMA),
    members: arraySchema(STRING_SCHEMA),
  }),
  Shard: objectSchema({
    name: STRING_SCHEMA,
    address: STRING_SCHEMA,
    'replicas?': arraySchema(STRING_SCHEMA),
  }),
  Shards: objectSchema({
    shards: arraySchema(schemaRef('Shard')),
    isResharding: BOOLEAN_SCHEMA,
    'leaving?': arraySchema(schemaRef('Shard')),
    'waitReason?': STRING_SCHEMA,
  }),
};
