/** The cluster's state as the page knows it. It is polled while the page is visible. */
import { computed, signal } from '@preact/signals';
import type { Overview } from '../api/status/overview.js';
import { joinRates, type NodeFigures, type Rates } from '../api/status/rate-series.js';
import { getJson, isLoginNeeded, logOut, RequestFailure, sleepMs } from './http.js';

const STATUS_MS = 2000;
/** The polling interval grows by this much per node, because each status request is work for all nodes. */
const STATUS_MS_PER_NODE = 40;

export const overview = signal<Overview | undefined>(undefined);
export const rates = signal<Rates | undefined>(undefined);
/** The error message if the user may not see the rates, or else empty. */
export const ratesError = signal('');
/** Why the latest status request failed, or undefined. */
export const statusFailure = signal<RequestFailure | undefined>(undefined);

export const nodeStats = computed<ReadonlyMap<string, NodeFigures>>(
  () => new Map(rates.value?.nodes.map((node) => [node.id, node])),
);

async function fetchStatus(): Promise<void> {
  try {
    overview.value = await getJson<Overview>('/v1/cluster/status');
    statusFailure.value = undefined;
  } catch (error) {
    const failure =
      error instanceof RequestFailure ? error : new RequestFailure(0, 'the node does not answer');
    statusFailure.value = failure.status === 401 ? undefined : failure;
  }
}

async function fetchRates(): Promise<void> {
  const before = rates.value;
  try {
    const latest = await getJson<Rates>(`/v1/cluster/rates?after=${before?.toMs ?? 0}`);
    rates.value = joinRates(before, latest);
    ratesError.value = '';
  } catch (error) {
    // Only a missing permission is reported here. Failures of the whole node also show in the status request.
    if (error instanceof RequestFailure && error.status === 403) ratesError.value = error.message;
  }
}

/** Logs out, and discards the cluster data that the page has shown to the user. */
export function logOutAndClear(): void {
  logOut();
  overview.value = undefined;
  rates.value = undefined;
}

/** Polls the status and the rates for as long as the page is open. */
export async function pollCluster(): Promise<never> {
  let ratesDueMs = 0;
  for (;;) {
    if (!document.hidden && !isLoginNeeded.value) {
      await fetchStatus();
      if (performance.now() >= ratesDueMs && statusFailure.value === undefined) {
        await fetchRates();
        ratesDueMs = performance.now() + (rates.value?.stepMs ?? STATUS_MS) - STATUS_MS / 2;
      }
    }
    await sleepMs(
      isLoginNeeded.value ? 100 : STATUS_MS + STATUS_MS_PER_NODE * (overview.value?.nodes.length ?? 0),
    );
  }
}
