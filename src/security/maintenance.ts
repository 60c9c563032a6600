/**
 * Maintains the certificate of a running node: reads its files again when they change, renews certificates made by Quoin in time,
 * and warns before one expires.
 *
 * The files are checked regularly, by name: editors replace them, Kubernetes swaps a link to their folder, and network file
 * systems report no changes. A changed file may be incomplete, so it is read only when it is unchanged at the next check.
 */
import { stat } from 'node:fs/promises';
import { asError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';

const POLL_MS = 5_000;
const RENEWAL_CHECK_MS = 3_600_000;
const DAY_MS = 24 * RENEWAL_CHECK_MS;

export interface CertificateMaintenanceOptions {
  readonly files: readonly string[];
  /** Reads the files again; it reports problems itself. */
  readonly reload: () => void;
  /** Gets a new certificate when it is time for one; rejects when it cannot get any. */
  readonly renew: () => Promise<void>;
  /** Returns warnings about the current certificate. */
  readonly warnings: () => readonly string[];
  readonly logger: Logger;
  /** Shorter interval for tests. */
  readonly pollMs?: number;
}

/** Returns a string that changes when the file is modified or replaced. It is empty for a missing file. */
async function readFileSignature(path: string): Promise<string> {
  const found = await stat(path).catch(() => undefined);
  return found === undefined ? '' : `${found.dev}:${found.ino}:${found.mtimeMs}:${found.size}`;
}

export class CertificateMaintenance {
  readonly #options: CertificateMaintenanceOptions;
  readonly #timers: NodeJS.Timeout[];
  #loaded: string | undefined;
  #latest = '';
  #loggedAtMs = 0;

  constructor(options: CertificateMaintenanceOptions) {
    this.#options = options;
    const { pollMs = POLL_MS } = options;
    this.#timers = [
      setInterval(() => void this.#pollFiles(), pollMs).unref(),
      setInterval(() => void this.#renewAndWarn(), RENEWAL_CHECK_MS).unref(),
      // The first renewal check is delayed until the other nodes are likely to be running.
      setTimeout(() => void this.#renewAndWarn(), 12 * pollMs).unref(),
    ];
    void this.#pollFiles();
  }

  stop(): void {
    for (const timer of this.#timers) clearInterval(timer);
  }

  async #pollFiles(): Promise<void> {
    const states = await Promise.all(this.#options.files.map(readFileSignature));
    const state = states.join();
    this.#loaded ??= state;
    const hasSettled = state === this.#latest;
    this.#latest = state;
    if (state === this.#loaded || !hasSettled) return;
    this.#loaded = state;
    this.#options.reload();
  }

  async #renewAndWarn(): Promise<void> {
    const { renew, warnings, logger } = this.#options;
    try {
      await renew();
    } catch (error) {
      logger.warn(
        { reason: asError(error).message },
        'the certificate could not be renewed yet, and will expire unless a retry succeeds: check that the node with the CA runs',
      );
    }
    if (Date.now() - this.#loggedAtMs < DAY_MS) return;
    this.#loggedAtMs = Date.now();
    for (const warning of warnings()) logger.warn({}, warning);
  }
}
