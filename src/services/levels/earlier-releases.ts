/** Warns the operator about nodes whose releases predate levels. Such nodes are rejected, and keep reconnecting. */
import type { Logger } from '../../base/logger.js';
import type { NodeLevel } from '../../base/node-level.js';
import type { Clock } from '../../env/env.js';

/** Release names by frame version. */
const NAMES: Readonly<Record<number, string>> = { 1: 'Quoin 0.1', 2: 'Quoin 0.2' };

/** A node that has not tried to connect for this long is assumed to have been stopped. */
const GONE_MS = 15_000;

export interface EarlierReleasesParts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
  readonly level: NodeLevel;
}

export class EarlierReleases {
  readonly #parts: EarlierReleasesParts;
  #warning = '';
  #metAtMs = Number.NEGATIVE_INFINITY;

  constructor(parts: EarlierReleasesParts) {
    this.#parts = parts;
  }

  met(address: string, frameVersion: number): void {
    const { clock, logger, level } = this.#parts;
    const isNew = this.warnings.length === 0;
    this.#metAtMs = clock.monotonicMs();
    if (!isNew) return;
    const { version } = level.release;
    const name = NAMES[frameVersion] ?? 'another version of Quoin';
    this.#warning = `a node of ${name} was refused, because it cannot share a cluster with Quoin ${version}: stop all nodes one last time, then start them with ${version}. Later updates go node by node`;
    logger.error({ address }, this.#warning);
  }

  /** Empty if no such node has tried to connect recently. */
  get warnings(): readonly string[] {
    return this.#parts.clock.monotonicMs() - this.#metAtMs < GONE_MS ? [this.#warning] : [];
  }
}
