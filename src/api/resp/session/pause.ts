/** CLIENT PAUSE: commands, or only those that write, wait until the time is up. */
import type { PausedClient } from '../../../replication/request.js';
import type { CommandEntry } from '../commands/command-entry.js';

export class CommandPause {
  /** The connections to resume when the pause ends. */
  readonly postponed = new Set<PausedClient>();
  #untilMs = 0;
  #writesOnly = false;
  #timer: NodeJS.Timeout | undefined;

  get active(): boolean {
    return this.#untilMs !== 0;
  }

  begin(forMs: number, writesOnly: boolean): void {
    this.#untilMs = Math.max(this.#untilMs, performance.now() + forMs);
    this.#writesOnly = writesOnly;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.end(), this.#untilMs - performance.now());
    this.#timer.unref();
  }

  end(): void {
    this.cancelTimer();
    this.#untilMs = 0;
    const postponed = [...this.postponed];
    this.postponed.clear();
    for (const connection of postponed) connection.unpause();
  }

  /** Called when the server closes. */
  cancelTimer(): void {
    clearTimeout(this.#timer);
  }

  /** Returns whether this command must wait. CLIENT never waits, so that it can end the pause. */
  blocks(entry: CommandEntry | undefined): boolean {
    if (!this.active || entry === undefined || entry.name === 'client') return false;
    return !this.#writesOnly || entry.isWrite || entry.name === 'exec';
  }
}
