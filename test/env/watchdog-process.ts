/** Takes all file descriptors, frees them one by one, and prints each outcome of the watchdog. */
import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import { RealWatchdog } from '../../src/env/real/watchdog.js';

const descriptors: number[] = [];
try {
  while (descriptors.length < 1000) descriptors.push(openSync(devNull, 'r'));
} catch {
  // The process has reached its limit.
}
const watchdog = new RealWatchdog();
const outcomes = new Set<string>();
for (const descriptor of descriptors) {
  outcomes.add(watchdog.run(60_000, () => {}));
  closeSync(descriptor);
}
process.stdout.write([...outcomes].join(' '));
