/** Fetches the dashboard's statistics from any node of the cluster. */

import type { Overview } from '../../api/status/overview.js';
import { joinRates, type Rates } from '../../api/status/rate-series.js';
import type { JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import type { ClusterClient } from '../clients/cluster-client.js';
import type { TerminalSize } from '../io.js';
import { drawTop, type Marks } from './render.js';
import type { TopView } from './screen.js';

/** Ignores NOT_PERMITTED, so that a user who may not read the rates still sees the rest. */
function unlessForbidden(error: unknown): undefined {
  if (!(error instanceof QuoinError) || error.code !== 'NOT_PERMITTED') throw error;
}

export class ClusterStats implements TopView {
  readonly #cluster: Pick<ClusterClient, 'request'>;
  #overview: Overview | undefined;
  #rates: Rates | undefined;
  failure = '';

  constructor(cluster: Pick<ClusterClient, 'request'>) {
    this.#cluster = cluster;
  }

  /** Undefined before the first update. */
  get overview(): Overview | undefined {
    return this.#overview;
  }

  get rates(): Rates | undefined {
    return this.#rates;
  }

  /** Rejects when no node answers, and keeps the earlier figures. */
  async update(): Promise<void> {
    const after = this.#rates?.toMs ?? 0;
    const [overview, rates] = await Promise.all([
      this.#cluster.request('GET', '/v1/cluster/status'),
      this.#cluster.request('GET', `/v1/cluster/rates?after=${after}`).catch(unlessForbidden),
    ]);
    this.#overview = overview as JsonObject & Overview;
    if (rates !== undefined) this.#rates = joinRates(this.#rates, rates as JsonObject & Rates);
  }

  draw(size: TerminalSize, marks: Marks): string[] {
    return drawTop(this, size, marks);
  }

  /** The statistics as one JSON object, with only the latest rates. */
  get json(): JsonObject {
    const { reads, writes, errors, readMs, writeMs, nodes, buckets } = this.#rates ?? {};
    return {
      cluster: this.#overview?.name,
      epoch: this.#overview?.epoch,
      verdict: this.#overview?.verdict,
      rates: {
        reads: reads?.at(-1) ?? 0,
        writes: writes?.at(-1) ?? 0,
        errors: errors?.at(-1) ?? 0,
        readMs: { p50: readMs?.p50.at(-1) ?? null, p99: readMs?.p99.at(-1) ?? null },
        writeMs: { p50: writeMs?.p50.at(-1) ?? null, p99: writeMs?.p99.at(-1) ?? null },
      },
      nodes: this.#overview?.nodes.map(({ id, phase, leads }) => ({
        id,
        phase,
        leads: leads.length,
        ...nodes?.find((node) => node.id === id),
      })),
      buckets,
      moves: this.#overview?.moves,
      backups: this.#overview?.backups,
    };
  }
}
