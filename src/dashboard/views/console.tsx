/** Sends Redis commands as the user who has logged in, and shows the replies as `redis-cli` does. */
import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import type { BucketOverview } from '../../api/status/overview.js';
import { shorten, visibleValue } from '../bytes.js';
import { overview } from '../cluster.js';
import { clearConsole, exchanges, isSending, send, transaction } from '../console-session.js';
import { BucketSelect } from '../parts/bucket-select.js';

function Log() {
  const log = useRef<HTMLDivElement>(null);
  useEffect(() => {
    log.current?.scrollTo({ top: log.current.scrollHeight });
  }, [exchanges.value]);
  return (
    <div class="log" role="log" ref={log}>
      {exchanges.value.length === 0 && (
        <p class="muted">
          Commands run on {overview.value?.self} with the rights of your user. Try <code>SCAN 0</code>,{' '}
          <code>HGETALL key</code> or <code>INFO</code>.
        </p>
      )}
      {exchanges.value.map(({ id, bucket, line, text, error }) => (
        <div key={id}>
          <pre>
            <span class="muted">{bucket}&gt;</span> <strong>{visibleValue(shorten(line, 2000))}</strong>
          </pre>
          <pre class={error === undefined ? '' : 'failure'}>{text}</pre>
        </div>
      ))}
    </div>
  );
}

function Prompt({ bucket }: { readonly bucket: BucketOverview }) {
  const line = useSignal('');
  /** How many lines the user has gone back with the arrow keys. */
  const stepsBack = useRef(0);
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => input.current?.focus(), []);
  const recall = (event: KeyboardEvent): void => {
    if (event.key !== 'ArrowUp' && event.key !== 'ArrowDown') return;
    event.preventDefault();
    const steps = stepsBack.current + (event.key === 'ArrowUp' ? 1 : -1);
    if (steps < 0 || steps > exchanges.value.length) return;
    stepsBack.current = steps;
    line.value = exchanges.value[exchanges.value.length - steps]?.line ?? '';
  };
  return (
    <form
      class="find"
      onSubmit={(event) => {
        event.preventDefault();
        if (line.value.trim() === '' || isSending.value) return;
        void send(bucket, line.value);
        line.value = '';
        stepsBack.current = 0;
      }}
    >
      <input
        ref={input}
        aria-label="Command"
        placeholder={
          transaction.value === undefined ? 'Redis command' : 'Next command of the transaction, or EXEC'
        }
        autocapitalize="off"
        autocomplete="off"
        spellcheck={false}
        value={line.value}
        onKeyDown={recall}
        onInput={({ currentTarget }) => {
          line.value = currentTarget.value;
        }}
      />
      <button type="submit" class="primary" disabled={isSending.value}>
        {isSending.value ? 'Waiting …' : 'Send'}
      </button>
      <button type="button" class="quiet" onClick={clearConsole}>
        Clear
      </button>
    </form>
  );
}

export function ConsoleView() {
  return (
    <BucketSelect>
      {(bucket) => (
        <section class="card console stack">
          <Log />
          {transaction.value !== undefined && transaction.value.bucket.name !== bucket.name && (
            <p class="waiting" role="status">
              The transaction runs in bucket {transaction.value.bucket.name}, where it began. DISCARD ends it.
            </p>
          )}
          <Prompt bucket={bucket} />
        </section>
      )}
    </BucketSelect>
  );
}
