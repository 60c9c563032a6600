/**
 * `quorum`: any node coordinates, r replicas answer a read and w acknowledge a write (Dynamo, 2007).
 *
 * Invariant: 1 <= r, w <= n <= the size of a group.
 */
import { type ByteReader, type ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import type { BucketChanges, BucketDescription, QuorumPolicy } from '../types.js';
import { type PolicyPart, type PolicyRejection, policyRejection, type ReplicationKind } from './kind.js';

/** Default number of replicas, where a group has that many members. */
const DEFAULT_REPLICAS = 3;

const SWITCHES = ['readRepair', 'hintedHandoff', 'antiEntropy'] as const;
/** Switches that are off by default. They are omitted from the policy while off. */
const FURTHER_SWITCHES = ['firstFound', 'durable'] as const;

/** Flags in the encoded policy. */
const READ_REPAIR = 1;
const HINTED_HANDOFF = 2;
const ANTI_ENTROPY = 4;
const FIRST_FOUND = 8;
const DURABLE = 16;
const ALL_FLAGS = READ_REPAIR | HINTED_HANDOFF | ANTI_ENTROPY | FIRST_FOUND | DURABLE;

export const quorum: ReplicationKind<'quorum'> = {
  name: 'quorum',
  linearizable: false,
  getCopies: ({ quorum }) => quorum,
  mergesRecords: true,
  policy: {
    codecBit: 2,
    appliesTo: ({ quorum }) => quorum !== undefined,
    changeableKeys: ['n', 'r', 'w', ...SWITCHES, ...FURTHER_SWITCHES],
    keyGiven: ({ quorum }) => (quorum === undefined ? undefined : (Object.keys(quorum)[0] ?? 'n')),
    describe: ({ quorum = {} }, groupSize) => ({ quorum: withDefaults(quorum, groupSize) }),
    change,
    resize,
    checkPolicy,
    write,
    read,
  },
};

function furtherSwitches(
  wanted: Pick<BucketChanges, 'firstFound' | 'durable'>,
): Pick<QuorumPolicy, 'firstFound' | 'durable'> {
  const { firstFound, durable } = wanted;
  return { ...(firstFound === true ? { firstFound } : {}), ...(durable === true ? { durable } : {}) };
}

/** The size of a majority: any two majorities share a replica. */
function computeMajority(n: number): number {
  return Math.floor(n / 2) + 1;
}

function withDefaults(wanted: Partial<QuorumPolicy>, groupSize: number): QuorumPolicy {
  const { r, w } = wanted;
  const n = wanted.n ?? Math.min(DEFAULT_REPLICAS, groupSize);
  return {
    n,
    r: r ?? computeMajority(n),
    w: w ?? computeMajority(n),
    readRepair: wanted.readRepair ?? true,
    hintedHandoff: wanted.hintedHandoff ?? true,
    antiEntropy: wanted.antiEntropy ?? true,
    flushedThrough: wanted.flushedThrough ?? 0,
    ...furtherSwitches(wanted),
    ...(wanted.n === undefined ? {} : { keepsN: true }),
    ...chosenCounts(r, w),
  };
}

function chosenCounts(r?: number, w?: number): Pick<QuorumPolicy, 'chosenR' | 'chosenW'> {
  return { ...(r === undefined ? {} : { chosenR: r }), ...(w === undefined ? {} : { chosenW: w }) };
}

/**
 * Changes n. A configured r or w is kept as far as n allows, and one that was not configured remains a majority. Buckets of
 * version 0.2.0 and earlier do not record which were configured: there a majority counts as not configured, except in buckets
 * that look like a ring's `default` (`firstFound` and `durable`), which are made for r = w = 1.
 */
function withN(quorum: QuorumPolicy, n: number): QuorumPolicy {
  const { r, w, chosenR, chosenW, firstFound, durable } = quorum;
  const isLikeRings = firstFound === true && durable === true && r === 1 && w === 1;
  const follow = (count: number, chosen: number | undefined): number =>
    chosen === undefined && !isLikeRings && count === computeMajority(quorum.n)
      ? computeMajority(n)
      : Math.min(chosen ?? count, n);
  return { ...quorum, n, r: follow(r, chosenR), w: follow(w, chosenW) };
}

/**
 * Adjusts n to a new group size. A bucket whose n was limited by the size of the groups grows with them, unless n is recorded as
 * configured.
 */
function resize({ quorum }: BucketDescription, before: number, groupSize: number): PolicyPart | undefined {
  if (quorum === undefined || quorum.keepsN === true) return undefined;
  const n = Math.min(DEFAULT_REPLICAS, groupSize);
  if (n === quorum.n || quorum.n !== Math.min(DEFAULT_REPLICAS, before)) return undefined;
  return { quorum: withN(quorum, n) };
}

function change({ quorum }: BucketDescription, changes: BucketChanges): PolicyPart {
  if (quorum === undefined) return {};
  const { n, r, w } = changes;
  const {
    firstFound = false,
    durable = false,
    ...others
  } = n === undefined ? quorum : { ...withN(quorum, n), keepsN: true };
  return {
    quorum: {
      ...others,
      r: r ?? others.r,
      w: w ?? others.w,
      ...chosenCounts(r, w),
      readRepair: changes.readRepair ?? quorum.readRepair,
      hintedHandoff: changes.hintedHandoff ?? quorum.hintedHandoff,
      antiEntropy: changes.antiEntropy ?? quorum.antiEntropy,
      ...furtherSwitches({ firstFound, durable, ...changes }),
    },
  };
}

function checkPolicy({ quorum }: PolicyPart, groupSize: number): PolicyRejection | undefined {
  if (quorum === undefined) return undefined;
  const { n, r, w } = quorum;
  if (!Number.isInteger(n) || n < 1 || n > groupSize)
    return policyRejection(
      'WRONG_ARGUMENTS',
      `must be a whole number from 1 to ${groupSize}, the members of a group (the storage nodes, at most cluster.replicas)`,
      'n',
    );
  for (const [name, value] of [
    ['r', r],
    ['w', w],
  ] as const)
    if (!Number.isInteger(value) || value < 1 || value > n)
      return policyRejection('WRONG_ARGUMENTS', `must be a whole number from 1 to ${n}, which is n`, name);
  for (const name of SWITCHES)
    if (typeof quorum[name] !== 'boolean')
      return policyRejection('WRONG_ARGUMENTS', 'must be true or false', name);
  return undefined;
}

function write(writer: ByteWriter, { quorum }: BucketDescription): void {
  if (quorum === undefined) return;
  for (const count of [quorum.n, quorum.r, quorum.w]) writer.varint(count);
  writer.u8(
    (quorum.readRepair ? READ_REPAIR : 0) |
      (quorum.hintedHandoff ? HINTED_HANDOFF : 0) |
      (quorum.antiEntropy ? ANTI_ENTROPY : 0) |
      (quorum.firstFound === true ? FIRST_FOUND : 0) |
      (quorum.durable === true ? DURABLE : 0),
  );
  writer.varint(quorum.flushedThrough);
}

function read(reader: ByteReader): PolicyPart {
  const [n, r, w, flags] = [reader.varint(), reader.varint(), reader.varint(), reader.u8()];
  if (flags > ALL_FLAGS) throw new DecodeError('a bucket has an unknown flag');
  return {
    quorum: {
      n,
      r,
      w,
      readRepair: (flags & READ_REPAIR) !== 0,
      hintedHandoff: (flags & HINTED_HANDOFF) !== 0,
      antiEntropy: (flags & ANTI_ENTROPY) !== 0,
      flushedThrough: reader.varint(),
      ...furtherSwitches({
        firstFound: (flags & FIRST_FOUND) !== 0,
        durable: (flags & DURABLE) !== 0,
      }),
    },
  };
}
