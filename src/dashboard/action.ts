/** Runs what the user has asked for, and keeps its outcome for the page. */
import { signal } from '@preact/signals';
import { getErrorMessage, RequestFailure } from './http.js';

export const CONFLICT =
  'Another client has changed this key since you opened it, so nothing was done. Open it again.';

export class Action {
  readonly isBusy = signal(false);
  readonly outcome = signal({ isFailure: false, text: '' });

  /** `run` resolves to the message for its success. This method never rejects. */
  async attempt(run: () => Promise<string>): Promise<void> {
    this.isBusy.value = true;
    this.outcome.value = { isFailure: false, text: '' };
    try {
      this.outcome.value = { isFailure: false, text: await run() };
    } catch (error) {
      const isConflict = error instanceof RequestFailure && error.status === 412;
      this.outcome.value = { isFailure: true, text: isConflict ? CONFLICT : getErrorMessage(error) };
    } finally {
      this.isBusy.value = false;
    }
  }
}
