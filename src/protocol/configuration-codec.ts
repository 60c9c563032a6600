/**
 * Encodes a configuration: as the payload of a log entry, and in checkpoints and snapshots.
 *
 *   payload = 0xff | version u8 (1) | voters | outgoing | learners
 *   list    = count varint | (length varint | id in UTF-8) * count
 *
 * No entry with data begins with 0xff: batches begin with their format, changes of the cluster map with `{`.
 */
import { ByteWriter, DecodeError } from '../base/encoding/bytes.js';
import { type Codec, checked, decode, listOf, record, text } from '../base/encoding/codec.js';
import { LIMITS } from '../base/limits.js';
import type { Configuration, NodeId } from './log-core.js';

/** The configuration of a node that is not a member of its group yet: it follows any leader, and waits for the log or a snapshot. */
export const EMPTY_CONFIGURATION: Configuration = { voters: [], outgoing: [], learners: [] };

const MARK = 0xff;
const VERSION = 1;

export function isConfigurationPayload(payload: Buffer): boolean {
  return payload[0] === MARK;
}

const members: Codec<readonly NodeId[]> = checked(
  listOf(text),
  (ids) => ids.length <= LIMITS.maxReplicas && new Set(ids).size === ids.length,
  'a member is listed twice, or there are too many',
);

const configuration: Codec<Configuration> = record({ voters: members, outgoing: members, learners: members });

export function encodeConfiguration(members: Configuration): Buffer {
  const writer = new ByteWriter(128);
  writer.u8(MARK);
  writer.u8(VERSION);
  configuration.write(writer, members);
  return writer.take();
}

/** Throws `DecodeError` on anything that `encodeConfiguration` does not write. */
export function decodeConfiguration(payload: Buffer): Configuration {
  if (!isConfigurationPayload(payload)) throw new DecodeError('these bytes hold no configuration');
  const version = payload[1];
  if (version !== VERSION) throw new DecodeError(`configuration version ${version} is not known`);
  return decode(configuration, payload.subarray(2));
}

export function areConfigurationsEqual(a: Configuration, b: Configuration): boolean {
  return a === b || encodeConfiguration(a).equals(encodeConfiguration(b));
}
