/** How messages, entries, snapshot metadata, maps and backups carry levels. */
import { Readable } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { ByteReader, ByteWriter } from '../../src/base/encoding/bytes.js';
import {
  type Codec,
  decode,
  encode,
  fromLevel,
  listOf,
  mapped,
  optional,
  pair,
  record,
  rest,
  restOf,
  text,
  variants,
  varint,
} from '../../src/base/encoding/codec.js';
import { HIGHEST_LEVEL, type Release, THIS_RELEASE } from '../../src/base/levels.js';
import { NodeLevel } from '../../src/base/node-level.js';
import { firstMap } from '../../src/cluster/formation.js';
import { decodeMap, encodeMap } from '../../src/cluster/map-codec.js';
import { MapState } from '../../src/cluster/map-state.js';
import { decodeFrameHeader, decodeMessages, encodeFrameHeader, MESSAGE } from '../../src/peers/frame.js';
import { BackupEncoder, readBackup } from '../../src/services/backup/format.js';
import { encodeTick } from '../../src/store/machine/batch.js';
import type { GroupStateMachine } from '../../src/store/machine/group-state-machine.js';
import { createStateMachine } from '../../src/store/machine/state-machine.js';
import { TestMachine } from '../support/nodes/test-machine.js';

const NEXT = HIGHEST_LEVEL + 1;
const NEWER: Release = { ...THIS_RELEASE, version: '99.0.0', highestLevel: NEXT };
const THIS = `this is Quoin ${THIS_RELEASE.version}, which speaks level`;

test('a field of a later level is left out until then, and a reader does without it', () => {
  const older: Codec<{ id: number }> = record({ id: varint });
  const newer: Codec<{ id: number; note: string | undefined }> = record({
    id: varint,
    note: fromLevel(2, text),
  });
  const message = { id: 7, note: 'new' };
  expect(decode(older, encode(newer, message, 1))).toEqual({ id: 7 });
  expect(decode(newer, encode(older, message))).toEqual({ id: 7, note: undefined });
  expect(decode(newer, encode(newer, message, 2))).toEqual(message);
});

describe('a field of a later level', () => {
  type Table = Record<string, unknown>;
  const table = (fields: Record<string, object>): Codec<Table> => record<Table>(fields as never);
  const extended = table({ id: varint, note: fromLevel(2, text) });
  const same = (value: Table): Table => value;
  const variant = variants<{ kind: 'a'; note: string | undefined }, 'kind'>('kind', {
    a: [1, { note: fromLevel(2, text) }],
  });

  test.each<[string, () => unknown]>([
    ['in the middle of a table', () => table({ note: fromLevel(2, text), id: varint })],
    ['before a field of a lower level', () => table({ a: fromLevel(3, text), b: fromLevel(2, text) })],
    ['behind a field that takes all bytes', () => table({ json: rest, note: fromLevel(2, text) })],
    ['in a table before another field', () => table({ inner: extended, id: varint })],
    ['in a table before a later field', () => table({ inner: extended, more: fromLevel(2, text) })],
    ['in the items of a list', () => listOf(extended)],
    ['in the items of a list without a count', () => restOf(extended)],
    ['in an optional item', () => listOf(optional(extended))],
    ['in a mapped item', () => listOf(mapped(extended, same, same))],
    ['in a variant that is an item', () => listOf(variant)],
    ['in the first half of a pair', () => pair(extended, varint)],
  ])('is rejected %s', (_where, define) => {
    expect(define).toThrow(/open-ended/);
  });

  test('can follow another one, and can end a nested table', () => {
    const codec = table({ id: varint, inner: table({ a: fromLevel(2, text), b: fromLevel(3, text) }) });
    const bytes = encode(codec, { id: 1, inner: { a: 'a', b: 'b' } }, 2);
    expect(decode(codec, bytes)).toEqual({ id: 1, inner: { a: 'a', b: undefined } });
  });
});

test('a frame names its level, and messages of unknown kinds in it are skipped', () => {
  const header = { clusterTag: 1, from: 'n1', boot: '', incarnation: '', epoch: 3, level: 2 };
  const writer = new ByteWriter();
  encodeFrameHeader(writer, header);
  writer.raw(Buffer.of(250, 0, 2, 0, 0, 0, 9, 9, MESSAGE.swim, 0, 1, 0, 0, 0, 5));
  const reader = new ByteReader(writer.take());
  expect(decodeFrameHeader(reader)).toEqual(header);
  const messages: unknown[] = [];
  decodeMessages(reader, (kind, _group, body) => messages.push([kind, ...body]));
  expect(messages).toEqual([[MESSAGE.swim, 5]]);
});

describe('a state machine', () => {
  const machineOf = (nodeLevel: NodeLevel): GroupStateMachine =>
    createStateMachine({ group: 1, slots: [], engines: new TestMachine().engines, nodeLevel });

  test('keeps the highest level of its entries, and its snapshot raises another node to it', () => {
    const machine = machineOf(new NodeLevel(NEWER));
    machine.apply(1, encodeTick(1, NEXT), false);
    machine.apply(2, encodeTick(2), false);
    const nodeLevel = new NodeLevel(NEWER);
    const other = machineOf(nodeLevel);
    other.replaceState(machine.encodeMetadata());
    expect([machine.level, other.level, nodeLevel.inUse, other.logTimeMs]).toEqual([NEXT, NEXT, NEXT, 2]);
  });

  test('of an older node refuses such an entry and such a snapshot, and stays as it is', () => {
    const newer = machineOf(new NodeLevel(NEWER));
    newer.apply(1, encodeTick(1, NEXT), false);
    const older = machineOf(new NodeLevel());
    const before = older.encodeMetadata();
    expect(() => older.apply(1, encodeTick(1, NEXT), false)).toThrow(`an entry is at level ${NEXT}; ${THIS}`);
    expect(() => older.replaceState(newer.encodeMetadata())).toThrow(
      `a snapshot is at level ${NEXT}; ${THIS}`,
    );
    expect(older.encodeMetadata()).toEqual(before);
  });
});

describe('a map', () => {
  const node = { id: 'n1', resp: '', http: '', grpc: '', zone: '', weight: 1, incarnation: 'a' };
  const nodes = [{ ...node, roles: ['storage', 'coordinator'] as const }];
  const map = firstMap({ clusterName: 'test', nodes, replicas: 1, placement: 'balanced', buckets: [] });

  test('with an unknown field is refused', () => {
    expect(() => decodeMap(encodeMap(Object.assign({ racks: [] }, map)))).toThrow(
      `the cluster map has the field 'racks' of a newer version; ${THIS}`,
    );
  });

  test('stays as it is when a change is unknown, or would lower its level', () => {
    const state = new MapState({ ...map, level: 3 });
    const answerTo = (change: object): unknown =>
      state.apply(Buffer.from(JSON.stringify({ requestId: JSON.stringify(change), change }))).response;
    expect(answerTo({ change: 'add-rack' })).toMatchObject({ code: 'LEVEL_TOO_LOW' });
    expect(answerTo({ change: 'raise-level', level: 2 })).toEqual({ ok: true, level: 3 });
    expect(state.map).toMatchObject({ epoch: 1, level: 3 });
  });
});

test.each(['before', 'while'])(
  'an older version refuses a backup when the level has risen %s it was made',
  async (when) => {
    const nodeLevel = new NodeLevel(NEWER, when === 'before' ? NEXT : HIGHEST_LEVEL);
    const encoder = new BackupEncoder(nodeLevel);
    const parts = encoder.metadata({ id: 'a', cluster: 'test', quoin: NEWER.version, atMs: 1, buckets: [] });
    nodeLevel.reach({ name: 'the cluster', level: NEXT });
    parts.push(...encoder.records(1, 0, Buffer.alloc(0)), ...encoder.end());
    const kindsReadBy = async (release: Release): Promise<string[]> => {
      const kinds: string[] = [];
      for await (const { kind } of readBackup(Readable.from(parts), release)) kinds.push(kind);
      return kinds;
    };
    expect(await kindsReadBy(NEWER)).toEqual(['head', 'records', 'end']);
    await expect(kindsReadBy(THIS_RELEASE)).rejects.toThrow(
      `Quoin 99.0.0 made this backup at level ${NEXT}; ${THIS}`,
    );
  },
);
