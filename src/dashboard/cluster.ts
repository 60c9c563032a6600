/** What the page knows of the cluster. It is asked for again and again while the page is visible. */
import { computed, signal } from '@preact/signals';
import type { Overview } from '../api/status/overview.js';
import { joinRates, type NodeFigures, type Rates } from '../api/status/rate-series.js';
import { askJson, Failure, isLoginNeeded, logOut, pause } from './http.js';

const STATUS_MS = 2000;
/** With many nodes an answer is more work for all of them. */
const STATUS_MS_PER_NODE = 40;

export const overview = signal<Overview | undefined>(undefined);
export const rates = signal<Rates | undefined>(undefined);
/** Why there are no rates: the user may not see them. */
export const ratesRefusal = signal('');
/** Why the latest question about the cluster was not answered. */
export const trouble = signal<Failure | undefined>(undefined);

export const figures = computed<ReadonlyMap<string, NodeFigures>>(
  () => new Map(rates.value?.nodes.map((node) => [node.id, node])),
);

async function askStatus(): Promise<void> {
  try {
    overview.value = await askJson<Overview>('/v1/cluster/status');
    trouble.value = undefined;
  } catch (error) {
    const failure = error instanceof Failure ? error : new Failure(0, 'the node does not answer');
    trouble.value = failure.status === 401 ? undefined : failure;
  }
}

async function askRates(): Promise<void> {
  const before = rates.value;
  try {
    const latest = await askJson<Rates>(`/v1/cluster/rates?after=${before?.toMs ?? 0}`);
    rates.value = joinRates(before, latest);
    ratesRefusal.value = '';
  } catch (error) {
    // What concerns the node as a whole is seen in its status, too.
    if (error instanceof Failure && error.status === 403) ratesRefusal.value = error.message;
  }
}

/** Forgets the user, and what the page has shown to them. */
export function leave(): void {
  logOut();
  overview.value = undefined;
  rates.value = undefined;
}

/** Asks for as long as the page is open. */
export async function followCluster(): Promise<never> {
  let ratesDueMs = 0;
  for (;;) {
    if (!document.hidden && !isLoginNeeded.value) {
      await askStatus();
      if (performance.now() >= ratesDueMs && trouble.value === undefined) {
        await askRates();
        ratesDueMs = performance.now() + (rates.value?.stepMs ?? STATUS_MS) - STATUS_MS / 2;
      }
    }
    await pause(
      isLoginNeeded.value ? 100 : STATUS_MS + STATUS_MS_PER_NODE * (overview.value?.nodes.length ?? 0),
    );
  }
}
