/**
 * Gives an operation on a key its commands and its right. HTTP, `QUOIN.COMMIT`, embedded nodes and gRPC only parse their own forms
 * into these operations.
 *
 * Invariant: an operation becomes the same commands in every protocol and release. A retry may change its protocol, and gets the
 * replies of its first attempt.
 */
import type { Condition } from '../../commands/internal/condition.js';
import { quoinVersion } from '../../commands/internal/quoin-version.js';
import { exists } from '../../commands/keys/exists.js';
import { getdel } from '../../commands/string/getdel.js';
import { incrby } from '../../commands/string/incrby.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { checkCommandRights, checkRights } from '../auth/access-control.js';
import { parseCollectionWrite } from './collection-call.js';
import { buildRangeCheck, type CommitStep } from './commit.js';
import { buildCounterCreation } from './counters.js';
import type { EntryLimits, PreparedCommand } from './gateway.js';
import { buildDelete, buildGet, buildPut, buildPutKeepingTtl, buildTouch } from './keys.js';
import { authorizeRangeCheck, type Viewer } from './visible-listing.js';

interface OwnCondition {
  /** Only an operation that runs by itself has it. In a commit, a condition belongs to the step, and stops all commands. */
  readonly condition?: Condition | undefined;
}

/** What each kind of operation has in addition to its key. */
interface OperationFields {
  get: object;
  has: object;
  check: object;
  put: OwnCondition & { readonly value: Buffer; readonly ttlMs: number | 'keep' | undefined };
  delete: OwnCondition;
  take: object;
  increment: { readonly by: number; readonly ttlMs: number | undefined };
  touch: { readonly ttlMs: number };
  command: { readonly name: string | Buffer; readonly args: readonly Buffer[] };
  /** The key of a range is its start. */
  checkRange: { readonly to: Buffer; readonly count: number };
}

export type OperationName = keyof OperationFields;

export type StoreOperation<Name extends OperationName = OperationName> = {
  [Each in Name]: { readonly op: Each; readonly key: Buffer } & OperationFields[Each];
}[Name];

interface Translation<Name extends OperationName> {
  /** The right that it needs, or undefined if that follows from its command. */
  readonly right: string | undefined;
  /** Whether it can fail because of the value that its key holds. */
  readonly mayFail?: true;
  /** The reply of the last command is the operation's result. */
  toCommands(
    operation: StoreOperation<Name>,
    limits: EntryLimits,
    bucket: BucketDescription,
  ): PreparedCommand[];
}

const toDecimal = (value: number): Buffer => Buffer.from(String(value));

const TRANSLATIONS: { readonly [Name in OperationName]: Translation<Name> } = {
  get: { right: 'get', mayFail: true, toCommands: ({ key }, limits) => [buildGet(limits, key)] },
  has: { right: 'exists', toCommands: ({ key }) => [{ definition: exists, args: [key] }] },
  check: { right: 'exists', toCommands: ({ key }) => [{ definition: quoinVersion, args: [key] }] },
  put: {
    right: 'set',
    toCommands: ({ key, value, ttlMs, condition }, limits) =>
      ttlMs === 'keep'
        ? buildPutKeepingTtl(limits, key, value)
        : [buildPut(limits, { key, value, ttlMs, condition })],
  },
  delete: { right: 'del', toCommands: (deletion, limits) => [buildDelete(limits, deletion)] },
  take: { right: 'getdel', mayFail: true, toCommands: ({ key }) => [{ definition: getdel, args: [key] }] },
  increment: {
    right: 'incrby',
    mayFail: true,
    toCommands({ key, by, ttlMs }) {
      const command = { definition: incrby, args: [key, toDecimal(by)] };
      return ttlMs === undefined ? [command] : [buildCounterCreation(key, toDecimal(ttlMs)), command];
    },
  },
  touch: { right: 'pexpire', toCommands: ({ key, ttlMs }) => [buildTouch(key, toDecimal(ttlMs))] },
  command: {
    right: undefined,
    mayFail: true,
    toCommands: ({ name, key, args }, limits, bucket) => [
      parseCollectionWrite([Buffer.from(name), key, ...args], bucket, limits),
    ],
  },
  checkRange: {
    right: undefined,
    toCommands: ({ key, to, count }, limits, bucket) => [buildRangeCheck(limits, bucket, key, to, count)],
  },
};

export interface OperationStep extends CommitStep {
  readonly op: OperationName;
}

/** Throws `QuoinError`. The caller checks the size of the key, and validates the commands in the words of its protocol. */
export function translateOperation<Name extends OperationName>(
  operation: StoreOperation<Name>,
  limits: EntryLimits,
  bucket: BucketDescription,
): PreparedCommand[] {
  return TRANSLATIONS[operation.op].toCommands(operation, limits, bucket);
}

/** Checks the rights to an operation that is not a range. `command` is needed only if the operation names a command. */
export function checkOperationRights(
  { access, caller }: Viewer,
  bucket: string,
  op: OperationName,
  key: Buffer,
  command?: PreparedCommand,
): void {
  const { right } = TRANSLATIONS[op];
  if (right === undefined) checkCommandRights(access, caller, bucket, command!);
  else checkRights(access, caller, { right, bucket, key });
}

/** Checks the rights to a step, and returns the step to run for this user. */
export function authorizeStep<Step extends OperationStep>(viewer: Viewer, bucket: string, step: Step): Step {
  const { op, key, commands } = step;
  if (op === 'checkRange') return { ...step, commands: [authorizeRangeCheck(viewer, bucket, commands[0]!)] };
  checkOperationRights(viewer, bucket, op, key, commands[0]);
  return step;
}

/** Returns whether a failure can leave a commit half done. One command on a collection can, by itself. */
export function needsRollback(steps: readonly OperationStep[]): boolean {
  return steps.some(({ op }) => op === 'command' || (steps.length > 1 && TRANSLATIONS[op].mayFail));
}
