/** The login form. The password is kept only in the page's memory. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { getErrorMessage, hasStatus, isLoginNeeded, isLoginOptional, logInUser } from '../http.js';

function explain(error: unknown): string {
  if (hasStatus(error, 401)) return 'The name or the password is wrong.';
  return `${getErrorMessage(error)}.`;
}

export function LoginView() {
  const failure = useSignal('');
  const user = useSignal('');
  const password = useSignal('');
  const isBusy = useSignal(false);
  const first = useRef<HTMLInputElement>(null);
  // An effect after the first paint could take the focus from a password that is being entered.
  useLayoutEffect(() => first.current?.focus(), []);

  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    isBusy.value = true;
    failure.value = '';
    try {
      await logInUser(user.value, password.value);
    } catch (error) {
      failure.value = explain(error);
    } finally {
      isBusy.value = false;
    }
  };

  return (
    <form class="login card" onSubmit={(event) => void submit(event)}>
      <h2>Log in</h2>
      <p class="muted">This cluster has users. Your permissions decide what you can see and do here.</p>
      <label>
        User
        <input
          ref={first}
          name="user"
          value={user.value}
          onInput={({ currentTarget }) => {
            user.value = currentTarget.value;
          }}
          autocomplete="username"
          autocapitalize="off"
          spellcheck={false}
          required
        />
      </label>
      <label>
        Password
        <input
          name="password"
          type="password"
          autocomplete="current-password"
          value={password.value}
          onInput={({ currentTarget }) => {
            password.value = currentTarget.value;
          }}
        />
      </label>
      {failure.value !== '' && (
        <p class="failure" role="alert">
          {failure.value}
        </p>
      )}
      <button type="submit" class="primary" disabled={isBusy.value}>
        Log in
      </button>
      {isLoginOptional.value && (
        <button
          type="button"
          class="quiet"
          onClick={() => {
            isLoginNeeded.value = false;
          }}
        >
          Continue without a login
        </button>
      )}
    </form>
  );
}
