/** Keyspace events: the names that Redis gives to changes of keys, and the classes by which `notify-keyspace-events` chooses them. */

import { findNotedEvents } from '../../commands/noted-events.js';
import { commandById } from '../../commands/registry.js';
import { STREAM_EVENTS } from '../../commands/stream/events.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';

/** The event classes, in the order in which `CONFIG GET` shows them. `A` stands for all. */
const CLASSES = 'g$lshzxetd';
const ACCEPTED = /^[AKEg$lshzxetd]*$/;

export interface KeyEvent {
  readonly name: string;
  /** One of `CLASSES`. */
  readonly class: string;
}

/** Which events are published, and in which channels. */
export class EventFilter {
  /** The setting as `CONFIG GET` shows it. */
  readonly text: string;
  /** Whether to publish the event name to `__keyspace@0__:key`. */
  readonly byKey: boolean;
  /** Whether to publish the key to `__keyevent@0__:event`. */
  readonly byEvent: boolean;
  readonly #classes: string;

  private constructor(letters: string) {
    const classes = [...CLASSES].filter((letter) => letters.includes('A') || letters.includes(letter));
    this.#classes = classes.join('');
    this.byKey = letters.includes('K');
    this.byEvent = letters.includes('E');
    const channels = `${this.byKey ? 'K' : ''}${this.byEvent ? 'E' : ''}`;
    this.text = `${this.#classes === CLASSES ? 'A' : this.#classes}${channels}`;
  }

  /** Returns undefined for an unknown class, or an unsupported one (`m`: key miss, `n`: new key). */
  static parse(letters: string): EventFilter | undefined {
    return ACCEPTED.test(letters) ? new EventFilter(letters) : undefined;
  }

  get isNone(): boolean {
    return this.#classes === '' || !(this.byKey || this.byEvent);
  }

  has(event: KeyEvent): boolean {
    return this.#classes.includes(event.class);
  }
}

const SET: KeyEvent = { name: 'set', class: '$' };
const DEL: KeyEvent = { name: 'del', class: 'g' };
const EXPIRE: KeyEvent = { name: 'expire', class: 'g' };
const PERSIST: KeyEvent = { name: 'persist', class: 'g' };
const RENAME_FROM: KeyEvent = { name: 'rename_from', class: 'g' };
const RENAME_TO: KeyEvent = { name: 'rename_to', class: 'g' };
const COPY_TO: KeyEvent = { name: 'copy_to', class: 'g' };
const INCRBY: KeyEvent = { name: 'incrby', class: '$' };
const EXPIRED: KeyEvent = { name: 'expired', class: 'x' };
const EVICTED: KeyEvent = { name: 'evicted', class: 'e' };

const HSET: KeyEvent = { name: 'hset', class: 'h' };
const HEXPIRE: KeyEvent = { name: 'hexpire', class: 'h' };

const LPUSH: KeyEvent = { name: 'lpush', class: 'l' };

/** Builds entries for commands whose event has the same name as the command. */
function ownEvent(letter: string): (command: string) => readonly [string, KeyEvent] {
  return (command) => [command, { name: command, class: letter }];
}

/**
 * The event of each command for a key that still exists afterwards. All other string commands emit `set`. Events that the command
 * has recorded itself take precedence.
 */
const BY_COMMAND: ReadonlyMap<string, KeyEvent> = new Map<string, KeyEvent>([
  ['append', { name: 'append', class: '$' }],
  ['bitfield', { name: 'setbit', class: '$' }],
  ['copy', COPY_TO],
  ['decr', INCRBY],
  ['decrby', INCRBY],
  ['expire', EXPIRE],
  ['expireat', EXPIRE],
  ['incr', INCRBY],
  ['incrby', INCRBY],
  ['incrbyfloat', { name: 'incrbyfloat', class: '$' }],
  ['persist', PERSIST],
  ['pexpire', EXPIRE],
  ['pexpireat', EXPIRE],
  ['rename', RENAME_TO],
  ['renamenx', RENAME_TO],
  ['setbit', { name: 'setbit', class: '$' }],
  ['setrange', { name: 'setrange', class: '$' }],
  ...['restore', 'quoin.restorewrite'].map((command) => [command, { name: 'restore', class: 'g' }] as const),
  ...['pfadd', 'pfmerge'].map((command) => [command, { name: 'pfadd', class: '$' }] as const),
  // The only change that `quoin.expire` reports as a put or delete is the removal of an expired field.
  ['quoin.expire', { name: 'hexpired', class: 'h' }],
  ['hgetdel', { name: 'hdel', class: 'h' }],
  ...['hset', 'hmset', 'hsetnx', 'hsetex'].map((command) => [command, HSET] as const),
  ...['hexpire', 'hexpireat', 'hpexpire', 'hpexpireat'].map((command) => [command, HEXPIRE] as const),
  ...['hdel', 'hincrby', 'hincrbyfloat', 'hpersist'].map(ownEvent('h')),
  ...['sadd', 'srem', 'spop', 'sinterstore', 'sunionstore', 'sdiffstore'].map(ownEvent('s')),
  ['smove', { name: 'sadd', class: 's' }],
  ...['lpush', 'rpush', 'lpop', 'rpop', 'lset', 'ltrim', 'lrem', 'linsert'].map(ownEvent('l')),
  ...['lpushx', 'lmove', 'rpoplpush'].map((command) => [command, LPUSH] as const),
  ['rpushx', { name: 'rpush', class: 'l' }],
  ['lmpop', { name: 'lpop', class: 'l' }],
  ...['zadd', 'zrem', 'zpopmin', 'zpopmax', 'zremrangebyrank', 'zremrangebyscore'].map(ownEvent('z')),
  ...['zremrangebylex', 'zrangestore', 'zunionstore', 'zinterstore', 'zdiffstore'].map(ownEvent('z')),
  ['zincrby', { name: 'zincr', class: 'z' }],
  ['zmpop', { name: 'zpopmin', class: 'z' }],
  ['geoadd', { name: 'zadd', class: 'z' }],
  ['geosearchstore', { name: 'geosearchstore', class: 'z' }],
  ...['georadius', 'georadiusbymember'].map(
    (command) => [command, { name: 'georadiusstore', class: 'z' }] as const,
  ),
  ['sort', { name: 'sortstore', class: 'l' }],
  ...['xadd', 'xtrim', 'xdel', 'xsetid'].map(ownEvent('t')),
]);

const TAKES_ELEMENTS =
  /^(hdel|hgetdel|quoin\.expire|srem|spop|[lr]pop|lmpop|lrem|ltrim|zrem.*|zpop.*|zmpop)$/;

/** BLPOP has the events of LPOP, and so on. */
const WAITS = /^b(?=[lrz])/;

const BY_NAME: ReadonlyMap<string, KeyEvent> = new Map(
  [SET, ...BY_COMMAND.values()].map((event) => [event.name, event]),
);

/** The events of a change, in their order. */
export function toKeyEvents({ type, commandId, expiresAtMs }: KeyChangeRecord): readonly KeyEvent[] {
  if (type === 'expire') return [EXPIRED];
  if (type === 'evict') return [EVICTED];
  const ofStream = STREAM_EVENTS.get(commandId);
  if (ofStream !== undefined) return ofStream.map((name) => ({ name, class: 't' }));
  const noted = findNotedEvents(commandId)?.map((each) => BY_NAME.get(each)!);
  if (noted !== undefined) return type === 'delete' ? [...noted, DEL] : noted;
  const name = commandById(commandId)?.name.replace(WAITS, '') ?? '';
  const event = BY_COMMAND.get(name);
  if (type === 'delete') {
    if (event === RENAME_TO) return [RENAME_FROM];
    // The last element of a collection was taken.
    return event !== undefined && TAKES_ELEMENTS.test(name) ? [event, DEL] : [DEL];
  }
  if (name === 'getex') return [expiresAtMs === 0 ? PERSIST : EXPIRE];
  if (event !== undefined) return [event];
  return expiresAtMs === 0 ? [SET] : [SET, EXPIRE];
}
