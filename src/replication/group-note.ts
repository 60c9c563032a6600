/**
 * The durable note of a group: the log index that the written-back state reflects, and the state apart from keys and values (log
 * time, buckets, sessions, the map). It is written in the same transaction as the data that it describes.
 */
import { ByteReader, ByteWriter, DecodeError } from '../base/encoding/bytes.js';
import { QuoinError } from '../base/errors.js';
import { decodeConfiguration, encodeConfiguration } from '../protocol/configuration-codec.js';
import type { Configuration } from '../protocol/log-core.js';

export interface GroupNote {
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  /** A snapshot was replacing the data, so the data is unusable. The log is intact. */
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
}

/** Version 1 ends with the state metadata, and version 2 with the configuration. */
const FIRST_NOTE_VERSION = 1;
const SECOND_NOTE_VERSION = 2;
const NOTE_VERSION = 3;

export const groupNoteName = (group: number): string => `group/${group}`;

export function encodeGroupNote(note: GroupNote): Buffer {
  const { configuration, snapshotIndex } = note;
  const writer = new ByteWriter(note.metadata.length + 256);
  const lastVersion = snapshotIndex === undefined ? SECOND_NOTE_VERSION : NOTE_VERSION;
  writer.u8(configuration === undefined ? FIRST_NOTE_VERSION : lastVersion);
  writer.varint(note.appliedIndex);
  writer.varint(note.appliedTerm);
  writer.u8(note.stateMissing ? 1 : 0);
  writer.bytes(note.metadata);
  if (configuration !== undefined) {
    writer.bytes(encodeConfiguration(configuration));
    if (snapshotIndex !== undefined) writer.varint(snapshotIndex);
  }
  return writer.take();
}

export function decodeGroupNote(group: number, bytes: Buffer): GroupNote {
  try {
    const reader = new ByteReader(bytes);
    const version = reader.u8();
    if (version < FIRST_NOTE_VERSION || version > NOTE_VERSION) {
      throw new QuoinError(
        'LOG_TOO_NEW',
        `the note of group ${group} has version ${version}, this program knows ${NOTE_VERSION}`,
      );
    }
    const appliedIndex = reader.varint();
    const appliedTerm = reader.varint();
    const stateMissing = reader.u8() === 1;
    const metadata = reader.bytes();
    const configuration = version === FIRST_NOTE_VERSION ? undefined : decodeConfiguration(reader.bytes());
    const snapshotIndex = version < NOTE_VERSION ? undefined : reader.varint();
    reader.end();
    return { appliedIndex, appliedTerm, stateMissing, metadata, configuration, snapshotIndex };
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new QuoinError(
      'CHECKPOINT_DAMAGED',
      `the note of group ${group} cannot be read: ${error.message}`,
      { cause: error },
    );
  }
}
