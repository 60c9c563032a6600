/** The commands that set or remove the expiry of a key. */
import { type CommandDefinition, defineCommand } from '../definition.js';
import { EX, EXAT, expiryOnOtherClock, PX, PXAT } from '../expiry-arguments.js';
import { ONE_KEY } from '../shapes.js';
import { expireCommand } from './set-expiry.js';

/** EXPIRE key seconds [NX | XX | GT | LT] */
export const expire = defineCommand({
  ...ONE_KEY,
  ...expireCommand('expire', EX),
  name: 'expire',
  id: 25,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '1.0.0',
  summary: 'Sets the time to live of a key in seconds.',
  syntax: 'key seconds [NX|XX|GT|LT]',
  complexity: 'O(1)',
  inEventualBuckets: 'read-modify-write',
});

/** PEXPIRE key milliseconds [NX | XX | GT | LT] */
export const pexpire = defineCommand({
  ...ONE_KEY,
  ...expireCommand('pexpire', PX),
  name: 'pexpire',
  id: 26,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '2.6.0',
  summary: 'Sets the time to live of a key in milliseconds.',
  syntax: 'key milliseconds [NX|XX|GT|LT]',
  complexity: 'O(1)',
  inEventualBuckets: 'read-modify-write',
});

/** EXPIREAT key unix-seconds [NX | XX | GT | LT] */
export const expireat = defineCommand({
  ...ONE_KEY,
  ...expireCommand('expireat', EXAT),
  name: 'expireat',
  id: 27,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '1.2.0',
  summary: 'Sets the second at which a key expires.',
  syntax: 'key unix-time-seconds [NX|XX|GT|LT]',
  complexity: 'O(1)',
  inEventualBuckets: 'read-modify-write',
  onOtherClock(args, aheadMs) {
    const at = expiryOnOtherClock(args[1]!, EXAT, aheadMs);
    return at && { definition: pexpireat, args: [args[0]!, at, ...args.slice(2)] };
  },
});

/** PEXPIREAT key unix-milliseconds [NX | XX | GT | LT] */
export const pexpireat: CommandDefinition = defineCommand({
  ...ONE_KEY,
  ...expireCommand('pexpireat', PXAT),
  name: 'pexpireat',
  id: 28,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '2.6.0',
  summary: 'Sets the millisecond at which a key expires.',
  syntax: 'key unix-time-milliseconds [NX|XX|GT|LT]',
  complexity: 'O(1)',
  inEventualBuckets: 'read-modify-write',
  onOtherClock(args, aheadMs) {
    const at = expiryOnOtherClock(args[1]!, PXAT, aheadMs);
    return at && { definition: pexpireat, args: [args[0]!, at, ...args.slice(2)] };
  },
});

/** PERSIST key */
export const persist = defineCommand({
  ...ONE_KEY,
  name: 'persist',
  id: 33,
  arity: 2,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '2.2.0',
  summary: 'Removes the expiry of a key.',
  syntax: 'key',
  complexity: 'O(1)',
  inEventualBuckets: 'read-modify-write',
  execute(context, args) {
    const record = context.keyspace.find(args[0]!);
    if (record === undefined || record.expiresAtMs === 0) return 0;
    context.keyspace.setExpiry(args[0]!, 0);
    return 1;
  },
});
