/** The commands that set or remove the expiry of hash fields. */

import { cleansFullBuckets } from '../../base/legacy/entry-rules.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { EX, EXAT, expiryOnOtherClock, PX, PXAT } from '../expiry-arguments.js';
import { ONE_KEY } from '../shapes.js';
import { checkFieldList, fieldExpiryCommand, persistFields } from './field-expiry.js';

/** An expiry takes some space, but it is how a full bucket gets space back. */
const mayGrow = (_args: readonly Buffer[], level: number): boolean => !cleansFullBuckets(level);

/** HEXPIRE key seconds [NX | XX | GT | LT] FIELDS count field [field ...] */
export const hexpire = defineCommand({
  ...ONE_KEY,
  ...fieldExpiryCommand('hexpire', EX),
  name: 'hexpire',
  id: 216,
  arity: -6,
  flags: ['write', 'fast'],
  mayGrow,
  category: 'hash',
  since: '7.4.0',
  summary: 'Sets the time to live of fields in seconds.',
  syntax: 'key seconds [NX|XX|GT|LT] FIELDS numfields field...',
  complexity: 'O(N) for N fields',
});

/** HPEXPIRE key milliseconds [NX | XX | GT | LT] FIELDS count field [field ...] */
export const hpexpire = defineCommand({
  ...ONE_KEY,
  ...fieldExpiryCommand('hpexpire', PX),
  name: 'hpexpire',
  id: 217,
  arity: -6,
  flags: ['write', 'fast'],
  mayGrow,
  category: 'hash',
  since: '7.4.0',
  summary: 'Sets the time to live of fields in milliseconds.',
  syntax: 'key milliseconds [NX|XX|GT|LT] FIELDS numfields field...',
  complexity: 'O(N) for N fields',
});

/** HEXPIREAT key unix-time-seconds [NX | XX | GT | LT] FIELDS count field [field ...] */
export const hexpireat = defineCommand({
  ...ONE_KEY,
  ...fieldExpiryCommand('hexpireat', EXAT),
  name: 'hexpireat',
  id: 218,
  arity: -6,
  flags: ['write', 'fast'],
  mayGrow,
  category: 'hash',
  since: '7.4.0',
  summary: 'Sets the second at which fields expire.',
  syntax: 'key unix-time-seconds [NX|XX|GT|LT] FIELDS numfields field...',
  complexity: 'O(N) for N fields',
  onOtherClock(args, aheadMs) {
    const at = expiryOnOtherClock(args[1]!, EXAT, aheadMs);
    return at && { definition: hpexpireat, args: [args[0]!, at, ...args.slice(2)] };
  },
});

/** HPEXPIREAT key unix-time-milliseconds [NX | XX | GT | LT] FIELDS count field [field ...] */
export const hpexpireat: CommandDefinition = defineCommand({
  ...ONE_KEY,
  ...fieldExpiryCommand('hpexpireat', PXAT),
  name: 'hpexpireat',
  id: 219,
  arity: -6,
  flags: ['write', 'fast'],
  mayGrow,
  category: 'hash',
  since: '7.4.0',
  summary: 'Sets the millisecond at which fields expire.',
  syntax: 'key unix-time-milliseconds [NX|XX|GT|LT] FIELDS numfields field...',
  complexity: 'O(N) for N fields',
  onOtherClock(args, aheadMs) {
    const at = expiryOnOtherClock(args[1]!, PXAT, aheadMs);
    return at && { definition: hpexpireat, args: [args[0]!, at, ...args.slice(2)] };
  },
});

/** HPERSIST key FIELDS count field [field ...] */
export const hpersist = defineCommand({
  ...ONE_KEY,
  name: 'hpersist',
  id: 224,
  arity: -5,
  flags: ['write', 'fast'],
  category: 'hash',
  since: '7.4.0',
  summary: 'Removes the expiry of fields.',
  syntax: 'key FIELDS numfields field...',
  complexity: 'O(N) for N fields',
  validate: checkFieldList,
  execute: persistFields,
});
