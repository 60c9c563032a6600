/** LASTSAVE. Every write goes to the log, so the last save is the time up to which the log is known to be synced. */

import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

/** With `storage.sync: interval` the log is synced several times within this time. */
const SYNC_DELAY_MS = 1000;

export const lastsave: ConnectionCommand = {
  ...KEYLESS,
  name: 'lastsave',
  arity: 1,
  flags: ['loading', 'stale', 'fast'],
  category: 'server',
  since: '1.0.0',
  summary: 'Returns the Unix time up to which acknowledged writes are on disk.',
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'queued',
  run(_client, _args, { sync, startedAtMs }) {
    const ageMs = { always: 0, interval: SYNC_DELAY_MS, never: performance.now() - startedAtMs }[sync];
    return Math.floor((Date.now() - ageMs) / 1000);
  },
};
