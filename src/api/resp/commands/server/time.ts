/** TIME */

import { bulk } from '../../wire/args.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

const MAX_DIFFERENCE_MS = 2;

export const timeCommand: ConnectionCommand = {
  ...KEYLESS,
  name: 'time',
  arity: 1,
  flags: ['fast', 'loading', 'stale'],
  category: 'server',
  since: '2.6.0',
  summary: "Returns this node's wall clock: seconds since 1970 and microseconds.",
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'queued',
  run() {
    // The high-resolution clock does not follow adjustments of the wall clock, so it is used only while the two agree.
    const wallMs = Date.now();
    const fineMs = performance.timeOrigin + performance.now();
    const micros = Math.floor((Math.abs(fineMs - wallMs) < MAX_DIFFERENCE_MS ? fineMs : wallMs) * 1000);
    return [bulk(String(Math.floor(micros / 1_000_000))), bulk(String(micros % 1_000_000))];
  },
};
