/** Warns the operator about nodes whose releases cannot share a cluster with this one. They are refused, and keep reconnecting. */
import type { Release } from '../../base/levels.js';
import type { Logger } from '../../base/logger.js';
import type { NodeLevel } from '../../base/node-level.js';
import type { Clock } from '../../env/env.js';

/** Release names by frame version. */
const NAMES: Readonly<Record<number, string>> = { 1: 'Quoin 0.1', 2: 'Quoin 0.2' };

/** A node that has not tried to connect for this long is assumed to have been stopped. */
const GONE_MS = 15_000;

/** The level does not tell, because 0.7 and 0.8 speak level 5 too. */
export function isEarlierRelease({ version }: Release): boolean {
  return /^0\.[0-8]\./.test(version);
}

export function describeFrameVersion(frameVersion: number): string {
  return NAMES[frameVersion] ?? 'another version of Quoin';
}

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

  /** `name` is that of the other node's release. */
  met(address: string, name: string): void {
    const { clock, logger, level } = this.#parts;
    const isNew = this.warnings.length === 0;
    this.#metAtMs = clock.monotonicMs();
    if (!isNew) return;
    const { version } = level.release;
    this.#warning = `a node of ${name} was refused, because it cannot share a cluster with Quoin ${version}: start it with ${version}`;
    logger.error({ address }, this.#warning);
  }

  /** Empty if no such node has tried to connect recently. */
  get warnings(): readonly string[] {
    return this.#parts.clock.monotonicMs() - this.#metAtMs < GONE_MS ? [this.#warning] : [];
  }
}
