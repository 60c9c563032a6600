/** Dumps that real servers have made (`scripts/record-dumps.ts`), each with the server's replies to commands that read the value. */
import { createHash } from 'node:crypto';
import { fileURLToPath } from 'node:url';

export const DUMPS_FOLDER = fileURLToPath(new URL('../store/golden/', import.meta.url));

export interface RecordedDump {
  readonly name: string;
  readonly base64: string;
  /** Commands on the key `k`, with their summarized replies. */
  readonly reads: readonly (readonly [command: string, reply: string])[];
}

const MAX_SUMMARY_LENGTH = 300;

/** Flattens a reply of strings, numbers and arrays into one line. A long one is replaced by its digest. */
export function summarizeReply(command: string, reply: unknown): string {
  const words = [reply]
    .flat(8)
    .map((word) => (Buffer.isBuffer(word) ? word.toString('latin1') : String(word)));
  const text = (/^(SMEMBERS|HKEYS)/.test(command) ? words.sort() : words).join(' ');
  return text.length > MAX_SUMMARY_LENGTH ? `sha1:${createHash('sha1').update(text).digest('hex')}` : text;
}
