/** Small form controls that the views of keys share. */
import { type Signal, useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import type { JsonBytes } from '../../api/status/key-details.js';
import type { BucketOverview } from '../../api/status/overview.js';
import { toLatin1 } from '../bytes.js';
import { followKeys, type KeyChangeListener } from '../follow.js';
import type { ButtonDenial } from '../rights.js';

interface FieldProps {
  readonly label: string;
  readonly text: Signal<string>;
  readonly placeholder?: string;
  readonly title?: string;
}

export function TextField({ label, text, ...attributes }: FieldProps) {
  return (
    <label class="field">
      {label}{' '}
      <input
        {...attributes}
        autocapitalize="off"
        spellcheck={false}
        value={text.value}
        onInput={({ currentTarget }) => {
          text.value = currentTarget.value;
        }}
      />
    </label>
  );
}

export function Checkbox({
  label,
  isChecked,
}: {
  readonly label: string;
  readonly isChecked: Signal<boolean>;
}) {
  return (
    <label class="check">
      <input
        type="checkbox"
        checked={isChecked.value}
        onChange={({ currentTarget }) => {
          isChecked.value = currentTarget.checked;
        }}
      />{' '}
      {label}
    </label>
  );
}

interface FollowProps {
  readonly label: string;
  readonly isOn: Signal<boolean>;
  readonly bucket: BucketOverview;
  readonly prefix: JsonBytes;
  /** Following starts again when this function changes, so the caller must keep it stable. */
  readonly onChange: KeyChangeListener['onChange'];
}

export function FollowSwitch({ label, isOn, bucket, prefix, onChange }: FollowProps) {
  const failure = useSignal('');
  useEffect(() => {
    const ending = new AbortController();
    const onStatus = (message: string): void => {
      failure.value = message;
    };
    onStatus('');
    if (isOn.value) void followKeys(bucket, prefix, { onChange, onStatus }, ending.signal);
    return () => ending.abort();
  }, [isOn.value, toLatin1(prefix), onChange]);
  return (
    <>
      <Checkbox label={label} isChecked={isOn} />
      <Alert message={failure.value} />
    </>
  );
}

/** Renders nothing while the message is empty. */
export function Alert({ message }: { readonly message: string }) {
  return message === '' ? null : (
    <p class="failure" role="alert">
      {message}
    </p>
  );
}

interface DeleteProps extends ButtonDenial {
  readonly label: string;
  readonly isBusy: boolean;
  readonly onDelete: () => Promise<void>;
}

/** Deleting takes a second press, since it cannot be undone. */
export function DeleteButton({ label, isBusy, onDelete, ...denial }: DeleteProps) {
  const isConfirming = useSignal(false);
  const setConfirming = (wanted: boolean): void => {
    isConfirming.value = wanted;
  };
  if (!isConfirming.value || denial.disabled === true)
    return (
      <button type="button" class="quiet" {...denial} onClick={() => setConfirming(true)}>
        {label}
      </button>
    );
  return (
    <>
      <button
        type="button"
        class="danger"
        disabled={isBusy}
        onClick={() => void onDelete().then(() => setConfirming(false))}
      >
        Delete permanently
      </button>
      <button type="button" class="quiet" onClick={() => setConfirming(false)}>
        Keep
      </button>
    </>
  );
}
