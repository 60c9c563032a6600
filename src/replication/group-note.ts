/**
 * The durable note of a group: the log index that the written-back state reflects, and the state apart from keys and values (log
 * time, buckets, sessions, the map). It is written in the same transaction as the data that it describes.
 */

import { ByteReader, ByteWriter, DecodeError } from '../base/encoding/bytes.js';
import { type Codec, record, text, varint } from '../base/encoding/codec.js';
import { QuoinError } from '../base/errors.js';
import { decodeConfiguration, encodeConfiguration } from '../protocol/configuration-codec.js';
import type { Configuration } from '../protocol/log-core.js';

/** A spool whose snapshot has replaced the state. It holds the slots, and then the entries that they reflect. */
export interface DecidedSpool {
  readonly name: string;
  /** The position at which the entries begin. */
  readonly entriesPosition: number;
  readonly sizeBytes: number;
  /** The index of the last entry, or the snapshot's base index if there is none. */
  readonly lastIndex: number;
}

/** @level 3 */
const DECIDED_SPOOL: Codec<DecidedSpool> = record({
  name: text,
  entriesPosition: varint,
  sizeBytes: varint,
  lastIndex: varint,
});

export interface GroupNote {
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  /** A snapshot was replacing the data, so the data is unusable without `spool`. The log is intact. */
  readonly stateMissing: boolean;
  readonly metadata: Buffer;
  /**
   * The members of the group as of `appliedIndex`. Undefined in notes of versions that could not change members, where the
   * members in the cluster map count, and for logs without Raft groups.
   */
  readonly configuration?: Configuration | undefined;
  /**
   * The log index of the snapshot from which the state was installed; 0 if it was built from the log alone. Undefined in notes of
   * earlier versions, where it may be as high as `appliedIndex`.
   */
  readonly snapshotIndex?: number | undefined;
  /** Completes a missing state as of `appliedIndex`. @level 3 */
  readonly spool?: DecidedSpool | undefined;
}

/** Version 1 ends with the state metadata, version 2 with the configuration, and version 3 with the snapshot index. */
const FIRST_NOTE_VERSION = 1;
const SECOND_NOTE_VERSION = 2;
const NOTE_VERSION = 3;
/** This version is written only while there is a spool. @level 3 */
const SPOOL_NOTE_VERSION = 4;

export const groupNoteName = (group: number): string => `group/${group}`;

/** Returns the lowest version that can hold the note, so that a node of an earlier level can be taken back. */
function chooseVersion({ configuration, snapshotIndex, spool }: GroupNote): number {
  if (configuration === undefined) return FIRST_NOTE_VERSION;
  if (snapshotIndex === undefined) return SECOND_NOTE_VERSION;
  return spool === undefined ? NOTE_VERSION : SPOOL_NOTE_VERSION;
}

export function encodeGroupNote(note: GroupNote): Buffer {
  const { configuration, snapshotIndex, spool } = note;
  const writer = new ByteWriter(note.metadata.length + 256);
  writer.u8(chooseVersion(note));
  writer.varint(note.appliedIndex);
  writer.varint(note.appliedTerm);
  writer.u8(note.stateMissing ? 1 : 0);
  writer.bytes(note.metadata);
  if (configuration !== undefined) {
    writer.bytes(encodeConfiguration(configuration));
    if (snapshotIndex !== undefined) writer.varint(snapshotIndex);
    if (spool !== undefined) DECIDED_SPOOL.write(writer, spool);
  }
  return writer.take();
}

export function decodeGroupNote(group: number, bytes: Buffer): GroupNote {
  try {
    const reader = new ByteReader(bytes);
    const version = reader.u8();
    if (version < FIRST_NOTE_VERSION || version > SPOOL_NOTE_VERSION) {
      throw new QuoinError(
        'LOG_TOO_NEW',
        `the note of group ${group} has version ${version}, this program knows ${SPOOL_NOTE_VERSION}`,
      );
    }
    const appliedIndex = reader.varint();
    const appliedTerm = reader.varint();
    const stateMissing = reader.u8() === 1;
    const metadata = reader.bytes();
    const configuration = version === FIRST_NOTE_VERSION ? undefined : decodeConfiguration(reader.bytes());
    const snapshotIndex = version < NOTE_VERSION ? undefined : reader.varint();
    const spool = version < SPOOL_NOTE_VERSION ? undefined : DECIDED_SPOOL.read(reader);
    reader.end();
    return { appliedIndex, appliedTerm, stateMissing, metadata, configuration, snapshotIndex, spool };
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new QuoinError(
      'CHECKPOINT_DAMAGED',
      `the checkpoint metadata of group ${group} cannot be read: ${error.message}`,
      { cause: error },
    );
  }
}
