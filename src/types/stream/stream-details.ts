/** Reads the details in the metadata of a stream, whose format `stream.ts` describes. */
import { ByteReader } from '../../base/encoding/bytes.js';
import { bytesAfterId, decodeStreamId, STREAM_ID_BYTES, type StreamId } from './stream-id.js';

/** Skips the last id and the greatest deleted id. */
const TRIMMED_ID_AT = 2 * STREAM_ID_BYTES;
const COUNTER_BYTES = 8;

/** Returns the names of the entries that are visible: those of the current generation that were not trimmed. */
export function findLiveEntries(details: Buffer): { readonly from: Buffer; readonly to: Buffer } {
  let trimmedId: StreamId = 0n;
  let generation = 0;
  if (details.length > 0) {
    const reader = new ByteReader(details, TRIMMED_ID_AT);
    trimmedId = decodeStreamId(reader.raw(STREAM_ID_BYTES));
    reader.raw(COUNTER_BYTES);
    generation = reader.varint();
  }
  const [first, end] = [Buffer.alloc(4), Buffer.alloc(4)];
  first.writeUInt32BE(generation);
  end.writeUInt32BE(generation + 1);
  return { from: Buffer.concat([first, bytesAfterId(trimmedId)]), to: end };
}
