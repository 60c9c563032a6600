/** Decodes the headers of one link's frames. A header changes only with the map or the level, so most frames repeat the previous one. */
import type { ByteReader } from '../base/encoding/bytes.js';
import { countSharedBytes, sliceBytes } from '../base/encoding/short-bytes.js';
import { decodeFrameHeader, type FrameHeader } from './frame.js';

/** Real headers are far shorter. A longer one is decoded each time, so that a link cannot make the node keep much memory. */
const MAX_CACHED_BYTES = 1024;

export class HeaderCache {
  #latest: { readonly bytes: Buffer; readonly header: FrameHeader } | undefined;

  /** Works like `decodeFrameHeader`. The reader must be at the start of `frame`. */
  decode(frame: Buffer, reader: ByteReader): FrameHeader {
    const latest = this.#latest;
    if (latest !== undefined && countSharedBytes(frame, latest.bytes) === latest.bytes.length) {
      reader.skip(latest.bytes.length);
      return latest.header;
    }
    const header = decodeFrameHeader(reader);
    if (reader.position <= MAX_CACHED_BYTES)
      this.#latest = { bytes: sliceBytes(frame, 0, reader.position), header };
    return header;
  }
}
