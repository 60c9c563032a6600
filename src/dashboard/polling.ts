/** Polls a JSON resource while a view is shown. */
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { getErrorMessage, getJson, RequestFailure, sleepMs } from './http.js';

export interface Polled<Value> {
  /** The latest value. It is kept when a later request fails, unless the user has lost the permission to read it. */
  readonly value?: Value | undefined;
  readonly failure?: RequestFailure;
}

export function usePolling<Value>(path: string, intervalMs: number): Polled<Value> {
  const polled = useSignal<Polled<Value>>({});
  useEffect(() => {
    const ending = new AbortController();
    const poll = async (): Promise<void> => {
      for (; !ending.signal.aborted; await sleepMs(intervalMs)) {
        if (document.hidden && polled.peek().value !== undefined) continue;
        try {
          polled.value = { value: await getJson<Value>(path) };
        } catch (error) {
          const failure =
            error instanceof RequestFailure ? error : new RequestFailure(0, getErrorMessage(error));
          polled.value = { value: failure.status === 403 ? undefined : polled.peek().value, failure };
        }
      }
    };
    void poll();
    return () => ending.abort();
  }, [path, intervalMs]);
  return polled.value;
}
