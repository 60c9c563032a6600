/** Shows, edits, adds or deletes one element of a collection. */
import { useEffect, useRef } from 'preact/hooks';
import type { ElementJson } from '../../api/status/key-details.js';
import { shorten, visibleKey } from '../bytes.js';
import { COLLECTIONS, type CollectionKind } from '../collection.js';
import type { OpenedCollection } from '../opened-collection.js';
import { ELEMENT_COMMANDS, type ElementConflict, type OpenedElement } from '../opened-element.js';
import type { OpenedKey } from '../opened-key.js';
import { StoredNow } from '../parts/conflict.js';
import { DeleteButton, TextField } from '../parts/controls.js';
import { formatTtl, ValueField, ValueText } from '../parts/value.js';

/** Shows an element that cannot be edited: a stream entry, which is immutable, or a value that is too long. */
function ReadOnly({ value, fields = [], fieldCount = 0 }: ElementJson) {
  if (value !== undefined)
    return (
      <div class="preview">
        <ValueText preview={value} isFormatted />
        <small>
          This value is too long to edit here; <code>quoin get</code> prints it.
        </small>
      </div>
    );
  return (
    <div class="elements hash">
      <table>
        <tbody>
          {fields.map(([name, content], index) => (
            <tr key={index}>
              <td class="muted">
                <ValueText preview={name} />
              </td>
              <td>
                <ValueText preview={content} isFormatted />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {fieldCount > fields.length && (
        <p class="muted">{fieldCount - fields.length} more fields are not shown.</p>
      )}
    </div>
  );
}

function OtherElement({ type, name, stored }: ElementConflict & { readonly type: CollectionKind }) {
  const label = `${type === 'list' ? 'Index' : `The ${COLLECTIONS[type].one}`} ${shorten(visibleKey(name), 80)}`;
  if (stored === undefined)
    return (
      <StoredNow hint={type === 'list' ? '' : 'Saving again adds it.'}>{label} no longer exists.</StoredNow>
    );
  if (stored.fields !== undefined)
    return (
      <StoredNow hint={`${label} has these fields. The next deletion removes it.`}>
        <ReadOnly {...stored} />
      </StoredNow>
    );
  if (stored.value === undefined) return <StoredNow hint="Saving again keeps it.">{label} exists.</StoredNow>;
  return (
    <StoredNow
      hint={`${label} has this ${type === 'zset' ? 'score' : 'value'}. The next save or deletion replaces it.`}
    >
      <ValueText preview={stored.value} isFormatted />
    </StoredNow>
  );
}

function Inputs({
  type,
  element: { element, draft, extra },
}: {
  readonly type: CollectionKind;
  readonly element: OpenedElement;
}) {
  const isNew = element === undefined;
  return (
    <>
      {type === 'hash' && isNew && <TextField label="Field" text={extra} />}
      {type === 'stream' && isNew && (
        <TextField label="Fields" text={extra} placeholder='item tea note "no milk"' />
      )}
      {draft !== undefined && (
        <ValueField label={type === 'set' || type === 'zset' ? 'Member' : 'Value'} draft={draft} rows={7} />
      )}
      {draft === undefined && !isNew && <ReadOnly {...element} />}
      {type === 'zset' && <TextField label="Score" text={extra} />}
    </>
  );
}

interface EditorProps {
  readonly owner: OpenedKey;
  readonly opened: OpenedCollection;
  readonly element: OpenedElement;
}

export function ElementEditor({ owner, opened, element }: EditorProps) {
  const form = useRef<HTMLFormElement>(null);
  useEffect(() => {
    form.current?.scrollIntoView({ block: 'nearest' });
  }, [element]);
  const { type } = opened.collection;
  const { one } = COLLECTIONS[type];
  const name = element.element?.name;
  const isBusy = owner.action.isBusy.value;
  const isInvalid = element.draft !== undefined && element.draft.bytes.value === undefined;
  const isPush = type === 'list' && name === undefined;
  const { expiresAtMs, conflict } = element;
  const { add, save, remove, compare } = ELEMENT_COMMANDS[type];
  const saveCommands = name === undefined ? add : [...save, ...(element.isRenamed ? remove : [])];
  const close = (): void => {
    opened.element.value = undefined;
  };
  const change = (message: string, write: () => Promise<void>): Promise<void> =>
    owner.change(message, () => write().then(close));
  return (
    <form
      ref={form}
      class="element stack"
      aria-label="Element"
      onSubmit={(event) => {
        event.preventDefault();
        void change('Saved.', () => element.save(owner.shown));
      }}
    >
      <h3>
        {name === undefined ? (
          `New ${one}`
        ) : (
          <>
            {one} <span class="value">{shorten(visibleKey(name), 80)}</span>
          </>
        )}
      </h3>
      {expiresAtMs !== undefined && expiresAtMs > Date.now() && conflict.value === undefined && (
        <p class="muted facts">This field expires in {formatTtl({ expiresAtMs })}. Saving keeps that time.</p>
      )}
      {conflict.value !== undefined && <OtherElement type={type} {...conflict.value} />}
      <Inputs type={type} element={element} />
      <div class="actions">
        {(name === undefined || element.draft !== undefined) && (
          <button
            type="submit"
            class="primary"
            disabled={isBusy || isInvalid}
            {...owner.needs(...saveCommands, ...compare)}
          >
            {isPush ? 'Append' : 'Save'}
          </button>
        )}
        {isPush && (
          <button
            type="button"
            disabled={isBusy || isInvalid}
            {...owner.needs('lpush')}
            onClick={() => void change('Saved.', () => element.save(owner.shown, true))}
          >
            Prepend
          </button>
        )}
        <button type="button" onClick={close}>
          Cancel
        </button>
        {name !== undefined && (
          <DeleteButton
            key={visibleKey(name)}
            label={`Delete ${one}`}
            isBusy={isBusy}
            onDelete={() => change('Deleted.', () => element.remove(owner.shown))}
            {...owner.needs(...remove, ...compare)}
          />
        )}
      </div>
    </form>
  );
}
