/**
 * The settings of CONFIG GET and CONFIG SET: the server's own, and settings of Redis that clients and tools read, with the values
 * that describe Quoin (`appendonly yes`: every acknowledged write is in a synced log). Settings of the node itself come from its
 * configuration file and are read-only here. Changes apply to this node until it stops; `notify-keyspace-events` applies to the
 * whole cluster.
 */

import { LIMITS } from '../../base/limits.js';
import { splitAddress } from '../../base/network/address.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { ErrorReply, OK, type Reply } from '../../keyspace/reply.js';
import { FIRST_RANDOM_ID } from '../../keyspace/types.js';
import type { NodeServer } from '../../node/types.js';
import { EventFilter } from '../../services/pubsub/key-events.js';
import { DEFAULT_LIMITS, type EncodingLimits } from '../../types/collections/encoding-limits.js';
import type { SyncMode } from '../../wal/types.js';
import type { LatencyMonitor } from './info/latency.js';
import type { SlowLog } from './info/slowlog.js';

/** The server that the settings belong to. */
interface SettingsOwner {
  readonly sync: SyncMode;
  readonly node: NodeServer;
  readonly address: string;
  readonly slowLog: SlowLog;
  readonly latency: LatencyMonitor;
  readonly limits: {
    readonly maxKeyBytes: number;
    readonly maxValueBytes: number;
    readonly maxConnections: number;
    readonly idleTimeoutMs?: number;
  };
}

interface Setting {
  readonly get: () => string;
  /** Sets the value, and returns false if it is invalid. Absent if the setting cannot be changed while the node runs. */
  readonly set?: (value: string) => boolean;
  /** The acceptable values, for the error: `argument must be ...`. */
  readonly accepted?: string;
}

function wholeNumber(value: string, min: number): number | undefined {
  if (!/^-?[0-9]{1,15}$/.test(value)) return undefined;
  const number = Number(value);
  return number < min ? undefined : number;
}

function fixed(value: string): Setting {
  return { get: () => value };
}

/** A setting of Redis with a fixed value in Quoin. Setting it to that value is allowed. */
function constant(value: string): Setting {
  return {
    get: () => value,
    set: (given) => given.toLowerCase() === value,
    accepted: `'${value}', the only value of this version`,
  };
}

/** A Redis setting that tunes memory layout, which clients cannot observe. It stores the given value and has no effect. */
function withoutEffect(value: string, form: RegExp, accepted: string): Setting {
  let current = value;
  return {
    get: () => current,
    set: (given) => {
      if (form.test(given)) current = given;
      return form.test(given);
    },
    accepted,
  };
}

/** Maps `storage.sync` to Redis's `appendfsync` values. */
const APPEND_FSYNC = { always: 'always', interval: 'everysec', never: 'no' } as const;

export class Settings {
  /** Answer MOVED for keys that another node leads, instead of forwarding. */
  clusterRedirects = false;
  /** Idle connections are closed after this time. 0 disables the timeout. */
  idleTimeoutSeconds: number;
  /** The shortest duration that the slow log or the latency monitor records. */
  minSlowMs = 10;
  #encodingLimits: EncodingLimits = DEFAULT_LIMITS;
  readonly #settings = new Map<string, Setting>();
  /** Set while a change is being propagated to the other nodes. */
  #propagation: Promise<void> | undefined;

  constructor(server: SettingsOwner) {
    const { slowLog, latency } = server;
    this.idleTimeoutSeconds = Math.ceil((server.limits.idleTimeoutMs ?? 0) / 1000);
    const refresh = (): void => {
      const slow = slowLog.thresholdMicros < 0 ? Number.POSITIVE_INFINITY : slowLog.thresholdMicros / 1000;
      const spike = latency.thresholdMs > 0 ? latency.thresholdMs : Number.POSITIVE_INFINITY;
      this.minSlowMs = Math.min(slow, spike);
    };
    const number = (read: () => number, write: (value: number) => void, min: number): Setting => ({
      get: () => String(read()),
      set: (text) => {
        const value = wholeNumber(text, min);
        if (value === undefined) return false;
        write(value);
        refresh();
        return true;
      },
      accepted: `a whole number of at least ${min}`,
    });
    const limit = (name: keyof EncodingLimits): Setting =>
      number(
        () => this.#encodingLimits[name],
        (value) => {
          this.#encodingLimits = { ...this.#encodingLimits, [name]: value };
        },
        0,
      );
    const all: Record<string, Setting> = {
      'hash-max-listpack-entries': limit('hashFields'),
      'hash-max-listpack-value': limit('hashBytes'),
      'set-max-intset-entries': limit('setIntegers'),
      'zset-max-listpack-entries': limit('sortedSetMembers'),
      'zset-max-listpack-value': limit('sortedSetBytes'),
      'stream-node-max-entries': limit('streamBlockEntries'),
      'stream-node-max-bytes': constant('4096'),
      'list-max-listpack-size': withoutEffect('-2', /^-?\d{1,10}$/, 'a whole number'),
      'list-compress-depth': withoutEffect('0', /^\d{1,10}$/, 'a whole number of at least 0'),
      'sanitize-dump-payload': withoutEffect('yes', /^(yes|no|clients)$/, "'yes', 'no' or 'clients'"),
      'cluster-redirects': {
        get: () => (this.clusterRedirects ? 'yes' : 'no'),
        set: (value) => {
          const choice = value.toLowerCase();
          if (choice !== 'yes' && choice !== 'no') return false;
          this.clusterRedirects = choice === 'yes';
          return true;
        },
        accepted: "'yes' or 'no'",
      },
      'slowlog-log-slower-than': number(
        () => slowLog.thresholdMicros,
        (value) => {
          slowLog.thresholdMicros = value;
        },
        -1,
      ),
      'slowlog-max-len': number(
        () => slowLog.maxLength,
        (value) => {
          slowLog.maxLength = Math.min(value, 10_000);
        },
        0,
      ),
      'latency-monitor-threshold': number(
        () => latency.thresholdMs,
        (value) => {
          latency.thresholdMs = value;
        },
        0,
      ),
      'max-key-bytes': fixed(String(server.limits.maxKeyBytes)),
      'max-value-bytes': fixed(String(server.limits.maxValueBytes)),
      'proto-max-bulk-len': fixed(String(server.limits.maxValueBytes)),
      maxclients: fixed(String(server.limits.maxConnections)),
      port: { get: () => String(splitAddress(server.address).port) },
      bind: { get: () => splitAddress(server.address).host },
      // Clients expect a number above the ids of all buckets. Random ids are left out, since some tools ask for each database below this number.
      databases: {
        get: () => {
          const ids = (server.node.status.map()?.buckets ?? []).map(({ id }) => id);
          return String(1 + Math.max(0, ...ids.filter((id) => id < FIRST_RANDOM_ID)));
        },
      },
      'cluster-enabled': fixed('yes'),
      'cluster-require-full-coverage': fixed('no'),
      appendonly: constant('yes'),
      appendfsync: { get: () => APPEND_FSYNC[server.sync] },
      save: constant(''),
      maxmemory: constant('0'),
      'maxmemory-policy': constant('noeviction'),
      timeout: number(
        () => this.idleTimeoutSeconds,
        (value) => {
          this.idleTimeoutSeconds = value;
        },
        0,
      ),
      'tcp-keepalive': constant('300'),
      'client-output-buffer-limit': fixed(
        `normal 0 0 0 slave 0 0 0 pubsub ${LIMITS.maxSubscriberBacklogBytes} ${LIMITS.maxLastingSubscriberBacklogBytes} ${LIMITS.subscriberBacklogMs / 1000}`,
      ),
      'notify-keyspace-events': {
        get: () => server.node.data.channels.events.setting.kinds,
        set: (letters) => {
          const choice = EventFilter.parse(letters);
          if (choice === undefined) return false;
          this.#propagation = server.node.data.channels.configureEvents(choice.text);
          // No client awaits a change that is rolled back, so its rejection must be handled here.
          this.#propagation.catch(() => undefined);
          return true;
        },
        accepted: "some of the letters 'AKEg$lshzxetd'",
      },
      'lazyfree-lazy-user-del': constant('no'),
      'io-threads': fixed('1'),
      requirepass: fixed(''),
      'tls-port': fixed('0'),
    };
    for (const [name, setting] of Object.entries(all)) {
      this.#settings.set(name, setting);
      // Redis 7 accepts the names of Redis 6 too.
      if (name.includes('listpack')) this.#settings.set(name.replace('listpack', 'ziplist'), setting);
    }
  }

  /** Returns the arguments to send to the store, with the encoding limits added if they differ from the defaults. */
  argumentsFor({ withLimits }: CommandDefinition, args: readonly Buffer[]): readonly Buffer[] {
    const limits = this.#encodingLimits;
    return withLimits === undefined || limits === DEFAULT_LIMITS ? args : withLimits(args, limits);
  }

  /** Names and values of the settings that match. */
  read(matches: (name: string) => boolean): [string, string][] {
    const found: [string, string][] = [];
    for (const [name, setting] of this.#settings) if (matches(name)) found.push([name, setting.get()]);
    return found;
  }

  /** Changes all these settings, or none if one is rejected. Resolves when cluster-wide settings have reached the other nodes. */
  write(changes: readonly (readonly [string, string])[]): Reply | Promise<Reply> {
    const undo: (() => void)[] = [];
    const refuse = (message: string): ErrorReply => {
      for (const step of undo.reverse()) step();
      this.#propagation = undefined;
      return ErrorReply.of('WRONG_ARGUMENTS', message);
    };
    for (const [name, value] of changes) {
      const setting = this.#settings.get(name);
      if (setting === undefined) {
        return refuse(`Unknown option or number of arguments for CONFIG SET - '${name}'`);
      }
      const { get, set, accepted = 'another' } = setting;
      if (set === undefined) {
        return refuse(
          `CONFIG SET failed (possibly related to argument '${name}') - can't set immutable config`,
        );
      }
      const before = get();
      if (!set(value)) {
        return refuse(
          `CONFIG SET failed (possibly related to argument '${name}') - argument must be ${accepted}`,
        );
      }
      undo.push(() => set(before));
    }
    const propagation = this.#propagation;
    this.#propagation = undefined;
    return propagation === undefined ? OK : propagation.then(() => OK);
  }
}
