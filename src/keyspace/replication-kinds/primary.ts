/** `primary`: one primary orders all writes in a log that its replicas pull. The bucket determines how many of these must have a write. */
import { type ByteReader, type ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import type { BucketDescription, PrimaryPolicy } from '../types.js';
import { type PolicyPart, type PolicyRejection, policyRejection, type ReplicationKind } from './kind.js';

/** The index is the encoded byte, so this list is append-only. */
const ACKS: readonly PrimaryPolicy['acks'][] = [0, 1, 'all'];
const DEFAULT_ACKS = 1;

export const primary: ReplicationKind<'primary'> = {
  name: 'primary',
  linearizable: true,
  getCopies: () => undefined,
  mergesRecords: false,
  policy: {
    codecBit: 4,
    appliesTo: ({ primary }) => primary !== undefined,
    changeableKeys: ['acks'],
    keyGiven: ({ primary }) => (primary === undefined ? undefined : 'acks'),
    describe: ({ primary }) => ({ primary: { acks: primary?.acks ?? DEFAULT_ACKS } }),
    change: ({ primary }, { acks }) =>
      primary === undefined ? {} : { primary: { acks: acks ?? primary.acks } },
    checkPolicy,
    write,
    read,
  },
};

/** Returns how many replicas besides the primary a write waits for, or infinity for all of them. */
export function replicasAwaited({ primary }: Pick<BucketDescription, 'primary'>): number {
  const acks = primary?.acks ?? 0;
  return acks === 'all' ? Number.POSITIVE_INFINITY : acks;
}

function checkPolicy({ primary }: PolicyPart): PolicyRejection | undefined {
  if (primary === undefined || ACKS.includes(primary.acks)) return undefined;
  return policyRejection('WRONG_ARGUMENTS', 'must be 0, 1 or all', 'acks');
}

function write(writer: ByteWriter, { primary }: BucketDescription): void {
  if (primary !== undefined) writer.u8(ACKS.indexOf(primary.acks));
}

function read(reader: ByteReader): PolicyPart {
  const acks = ACKS[reader.u8()];
  if (acks === undefined) throw new DecodeError('a bucket waits for an unknown number of replicas');
  return { primary: { acks } };
}
