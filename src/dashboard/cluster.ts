/** The cluster's state as the page knows it. It is polled while the page is visible. */
import { batch, computed, effect, signal } from '@preact/signals';
import type { Overview } from '../api/status/overview.js';
import { joinRates, type NodeFigures, type Rates } from '../api/status/rate-series.js';
import { getJson, hasStatus, isLoginNeeded, pageLogin, RequestFailure, sleepMs } from './http.js';
import { fetchRights, rights } from './rights.js';

const STATUS_MS = 2000;
/** The polling interval grows by this much per node, because each status request is work for all nodes. */
const STATUS_MS_PER_NODE = 40;

/** The status is requested this soon after a login. */
const CHECK_MS = 100;

export const overview = signal<Overview | undefined>(undefined);
export const rates = signal<Rates | undefined>(undefined);
/** The error message if the user may not see the rates, or else empty. */
export const ratesError = signal('');
/** Why the latest status request failed, or undefined. */
export const statusFailure = signal<RequestFailure | undefined>(undefined);

export const nodeStats = computed<ReadonlyMap<string, NodeFigures>>(
  () => new Map(rates.value?.nodes.map((node) => [node.id, node])),
);

/** Nothing that one user has seen stays for the next one. */
effect(() => {
  if (!isLoginNeeded.value) return;
  overview.value = undefined;
  rights.value = undefined;
  rates.value = undefined;
  statusFailure.value = undefined;
});

/** Returns whether a response to a request with this login still belongs on the page. */
const isCurrent = (login: unknown): boolean => login === pageLogin.value && !isLoginNeeded.value;

async function fetchStatus(): Promise<void> {
  const login = pageLogin.value;
  try {
    const [status, callerRights] = await Promise.all([
      getJson<Overview>('/v1/cluster/status'),
      fetchRights(),
    ]);
    if (!isCurrent(login)) return;
    // A node that is starting knows no buckets yet. Without them, the page would close an editor with the user's text.
    const before = status.epoch === null ? overview.value : undefined;
    batch(() => {
      rights.value = callerRights;
      overview.value = { ...status, buckets: before?.buckets ?? status.buckets };
      statusFailure.value = undefined;
    });
  } catch (error) {
    const failure =
      error instanceof RequestFailure ? error : new RequestFailure(0, 'the node does not answer');
    if (isCurrent(login)) statusFailure.value = failure;
  }
}

async function fetchRates(): Promise<void> {
  const [before, login] = [rates.value, pageLogin.value];
  try {
    const latest = await getJson<Rates>(`/v1/cluster/rates?after=${before?.toMs ?? 0}`);
    if (!isCurrent(login)) return;
    rates.value = joinRates(before, latest);
    ratesError.value = '';
  } catch (error) {
    // Only a missing permission is reported here. Failures of the whole node also show in the status request.
    if (!hasStatus(error, 403)) return;
    rates.value = undefined;
    ratesError.value = error.message;
  }
}

/** Polls the status and the rates for as long as the page is open. */
export async function pollCluster(): Promise<never> {
  let statusDueMs = 0;
  let ratesDueMs = 0;
  for (; ; await sleepMs(CHECK_MS)) {
    if (isLoginNeeded.value) [statusDueMs, ratesDueMs] = [0, 0];
    if (document.hidden || isLoginNeeded.value || performance.now() < statusDueMs) continue;
    await fetchStatus();
    if (
      performance.now() >= ratesDueMs &&
      overview.value !== undefined &&
      statusFailure.value === undefined
    ) {
      await fetchRates();
      ratesDueMs = performance.now() + (rates.value?.stepMs ?? STATUS_MS) - STATUS_MS / 2;
    }
    statusDueMs = performance.now() + STATUS_MS + STATUS_MS_PER_NODE * (overview.value?.nodes.length ?? 0);
  }
}
