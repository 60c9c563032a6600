/** Formats the keys, bytes and times that `quoin backup` and `quoin restore` show. */

import { formatBytes } from '../../api/status/figures.js';
import type { CliIo } from '../io.js';
import { LOGGED_EVERY_MS, type ProgressLine, startProgress } from '../up/progress.js';

/** The interval between progress updates on a terminal. Other output gets fewer lines, and none for short operations. */
const PROGRESS_INTERVAL_MS = 200;
/** The remaining time is estimated only after this much time has elapsed. */
const ESTIMATE_AFTER_MS = 2000;

export function formatKeyCount(keys: number): string {
  return `${keys.toLocaleString('en-US')} ${keys === 1 ? 'key' : 'keys'}`;
}

/** `2026-12-20 14:03:07 UTC` */
export function formatUtcTime(atMs: number): string {
  return `${new Date(atMs).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
}

function formatTimeLeft(elapsedMs: number, doneShare: number): string {
  if (elapsedMs < ESTIMATE_AFTER_MS || doneShare <= 0) return '';
  const seconds = Math.ceil((elapsedMs * (1 - doneShare)) / doneShare / 1000);
  return seconds < 120 ? `, ${seconds} s left` : `, ${Math.ceil(seconds / 60)} min left`;
}

/** Shows the progress on stderr, because the backup itself may go to stdout. */
export class TransferProgress {
  readonly #line: ProgressLine;
  readonly #everyMs: number;
  readonly #verb: string;
  readonly #startMs = performance.now();
  #shownMs = performance.now();
  keys = 0;
  sizeBytes = 0;

  constructor(io: CliIo, isQuiet: boolean, verb: string) {
    this.#line = startProgress({ ...io, stdout: io.stderr, interactive: io.interactive }, isQuiet);
    this.#everyMs = io.interactive ? PROGRESS_INTERVAL_MS : LOGGED_EVERY_MS;
    this.#verb = verb;
  }

  /** `doneShare` is undefined while the total is unknown. */
  show(doneShare: number | undefined): void {
    const nowMs = performance.now();
    if (nowMs - this.#shownMs < this.#everyMs) return;
    this.#shownMs = nowMs;
    const share =
      doneShare === undefined
        ? ''
        : `, ${Math.floor(doneShare * 100)} %${formatTimeLeft(nowMs - this.#startMs, doneShare)}`;
    this.#line.update(`${this.#verb}: ${formatKeyCount(this.keys)}, ${formatBytes(this.sizeBytes)}${share}`);
  }

  end(): void {
    this.#line.end();
  }
}
