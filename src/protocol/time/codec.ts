/** A node's report of its time as bytes; layout in `docs/internals/formats/peer.md`. */
import { type Codec, checked, f64, flag, record, text } from '../../base/encoding/codec.js';
import type { TimeReport } from './cluster-time.js';

const milliseconds = checked(
  f64,
  (value) => Math.abs(value) <= Number.MAX_SAFE_INTEGER,
  'a time is out of range',
);

export const timeReport: Codec<TimeReport> = record({
  isAgreed: flag,
  monotonicMs: milliseconds,
  offsetMs: milliseconds,
  voteMs: milliseconds,
  measuredBoot: text,
  measuredMs: milliseconds,
});
