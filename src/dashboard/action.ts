/** Runs what the user has asked for, and keeps its outcome for the page. */
import { signal } from '@preact/signals';
import { getErrorMessage } from './http.js';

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
      this.outcome.value = { isFailure: true, text: getErrorMessage(error) };
    } finally {
      this.isBusy.value = false;
    }
  }
}
