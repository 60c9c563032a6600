/** Moves whole values between a key space and the form in which `value-codec.ts` reads and writes them. */

import { hasFullDumps } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { getStoredType } from '../../types/collections/stored-value.js';
import type { DumpedStream } from '../../types/dump/stream-dump.js';
import type { DumpedField, DumpedValue } from '../../types/dump/value-codec.js';
import { Hash } from '../../types/hash.js';
import { readString } from '../../types/large-strings/chunked-string.js';
import { List } from '../../types/list.js';
import { MemberSet } from '../../types/member-set.js';
import { SortedSet } from '../../types/sorted-set.js';
import { Stream } from '../../types/stream/stream.js';
import { MAX_ID } from '../../types/stream/stream-id.js';
import type { ExecutionContext } from '../definition.js';

/** Returns undefined if the key does not exist. */
export function loadValue(
  keyspace: KeySpace,
  key: Buffer,
  withFieldExpiries: boolean,
): DumpedValue | undefined {
  const record = keyspace.find(key);
  if (record === undefined) return undefined;
  const type = getStoredType(record.value);
  switch (type) {
    case 'string':
      return { type, value: readString(keyspace, key, record) };
    case 'hash': {
      const fields: DumpedField[] = [];
      Hash.find(keyspace, key)?.forEachField((field, value, expiresAtMs) =>
        fields.push({
          field: field.toBuffer(),
          value: value.toBuffer(),
          expiresAtMs: withFieldExpiries ? expiresAtMs : 0,
        }),
      );
      // A hash whose fields have all expired is about to be removed, and RESTORE would reject its dump.
      return withFieldExpiries && fields.length === 0 ? undefined : { type, fields };
    }
    case 'set':
      return { type, members: MemberSet.find(keyspace, key)?.all() ?? [] };
    case 'list':
      return { type, elements: List.find(keyspace, key)?.all() ?? [] };
    case 'zset':
      return { type, scored: SortedSet.find(keyspace, key)?.all() ?? [] };
    case 'stream':
      return { type, stream: loadStream(Stream.open(keyspace, key)) };
  }
}

function loadStream(stream: Stream): DumpedStream {
  const { firstId, lastId, maxDeletedId, entriesAdded } = stream;
  const groups = stream.groups().map((group) => ({
    name: group.name,
    lastId: group.lastId,
    entriesRead: group.entriesRead,
    pending: group.pendingRange(0n, MAX_ID, Infinity),
    consumers: group.consumers().map((consumer) => ({
      name: consumer.name,
      seenAtMs: consumer.seenAtMs,
      pending: group.pendingRange(0n, MAX_ID, Infinity, { consumer }),
    })),
  }));
  return { entries: stream.range(0n, MAX_ID, Infinity), firstId, lastId, maxDeletedId, entriesAdded, groups };
}

/** Stores a value under a key that does not exist. Fields that have expired are left out. */
export function storeValue(
  context: ExecutionContext,
  key: Buffer,
  value: DumpedValue,
  expiresAtMs: number,
): void {
  const { keyspace, nowMs } = context;
  if (value.type === 'string') {
    keyspace.put(key, value.value, expiresAtMs);
    return;
  }
  // From this level on, a dump that has a member twice is rejected.
  const areDistinct = hasFullDumps(getLevel(context));
  if (value.type === 'set') MemberSet.store(keyspace, key, value.members);
  else if (value.type === 'zset') SortedSet.store(keyspace, key, value.scored, areDistinct);
  else if (value.type === 'stream') storeStream(Stream.open(keyspace, key), value.stream);
  else if (value.type === 'hash') storeFields(Hash.open(keyspace, key), value.fields, nowMs);
  else {
    const list = List.open(keyspace, key);
    list.append(value.elements);
    list.save();
  }
  keyspace.setExpiry(key, expiresAtMs);
}

function storeFields(hash: Hash, fields: readonly DumpedField[], nowMs: number): void {
  hash.addMany(fields.length, () => {
    for (const { field, value, expiresAtMs } of fields)
      if (expiresAtMs === 0 || expiresAtMs > nowMs) hash.set(field, value, expiresAtMs);
  });
  hash.save();
}

function storeStream(stream: Stream, dumped: DumpedStream): void {
  for (const entry of dumped.entries) stream.add(entry);
  stream.lastId = dumped.lastId;
  stream.maxDeletedId = dumped.maxDeletedId;
  stream.entriesAdded = dumped.entriesAdded;
  for (const { name, lastId, entriesRead, consumers } of dumped.groups) {
    const group = stream.createGroup(name);
    group.lastId = lastId;
    group.entriesRead = entriesRead;
    for (const consumer of consumers) {
      const owner = group.touchConsumer(consumer.name, consumer.seenAtMs, consumer.seenAtMs).number;
      for (const delivery of consumer.pending) group.putPending({ ...delivery, owner });
    }
    group.save();
  }
  stream.save();
}
