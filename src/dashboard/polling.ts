/** Loads or polls a value while a view is shown. */
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { getJson, type RequestFailure, sleepMs, toRequestFailure } from './http.js';
import { rightsDigest } from './rights.js';

export interface Polled<Value> {
  /** The latest value. It is kept when a later request fails, unless the user has lost the permission to read it. */
  readonly value?: Value | undefined;
  readonly failure?: RequestFailure;
  /** Whether the value is missing, or belongs to earlier inputs. */
  readonly isLoading: boolean;
}

/** Calls `load` whenever `inputs` or the user's rights change, and with `intervalMs` also regularly. */
export function useLoaded<Value>(
  load: () => Promise<Value>,
  inputs: readonly unknown[],
  intervalMs?: number,
): Polled<Value> {
  const key = JSON.stringify([inputs, rightsDigest.value]);
  const polled = useSignal<Omit<Polled<Value>, 'isLoading'> & { readonly key?: string }>({});
  useEffect(() => {
    const ending = new AbortController();
    let value: Value | undefined;
    const refresh = async (): Promise<void> => {
      let failure: RequestFailure | undefined;
      try {
        value = await load();
      } catch (error) {
        failure = toRequestFailure(error);
        if (failure.status === 403) value = undefined;
      }
      if (!ending.signal.aborted) polled.value = { key, value, ...(failure && { failure }) };
    };
    const poll = async (pauseMs: number): Promise<void> => {
      for (; !ending.signal.aborted; await sleepMs(pauseMs))
        if (!document.hidden || value === undefined) await refresh();
    };
    void (intervalMs === undefined ? refresh() : poll(intervalMs));
    return () => ending.abort();
  }, [key, intervalMs]);
  return { ...polled.value, isLoading: polled.value.key !== key };
}

export function usePolling<Value>(path: string, intervalMs: number): Polled<Value> {
  return useLoaded(() => getJson<Value>(path), [path], intervalMs);
}
