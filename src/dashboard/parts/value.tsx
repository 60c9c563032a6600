/** Shows and edits values, and describes keys. User data reaches the page only as text nodes. */
import { useId } from 'preact/hooks';
import { formatAge, formatBytes } from '../../api/status/figures.js';
import type { Preview } from '../../api/status/key-details.js';
import { visibleValue } from '../bytes.js';
import { COLLECTIONS, isCollectionKind, isCompletePreview } from '../collection.js';
import type { Draft, Form } from '../draft.js';
import { formatJson } from '../json-text.js';
import type { KeyMetadataView } from '../keys.js';

const FORMS: readonly (readonly [Form, string])[] = [
  ['json', 'JSON'],
  ['text', 'Text'],
  ['hex', 'Bytes'],
];

export function formatKeySize({ type, size }: KeyMetadataView): string {
  if (size === undefined) return '';
  if (!isCollectionKind(type)) return formatBytes(size);
  return `${size.toLocaleString('en')} ${COLLECTIONS[type][size === 1 ? 'one' : 'many']}`;
}

export function formatTtl({ expiresAtMs }: Pick<KeyMetadataView, 'expiresAtMs'>): string {
  if (expiresAtMs === undefined) return '';
  if (expiresAtMs === null) return '–';
  return expiresAtMs < Date.now() ? 'expired' : formatAge(expiresAtMs - Date.now());
}

export function TypeBadge({ type }: { readonly type: string | undefined }) {
  return type === undefined ? null : <span class={`type ${type}`}>{type === 'none' ? 'deleted' : type}</span>;
}

/** With `isFormatted`, JSON is indented, and line feeds are kept. */
export function ValueText({
  preview,
  isFormatted = false,
}: {
  readonly preview: Preview;
  readonly isFormatted?: boolean;
}) {
  const { start, sizeBytes } = preview;
  const json = isFormatted && typeof start === 'string' ? formatJson(start) : undefined;
  return (
    <>
      <span class={isFormatted ? 'value formatted' : 'value'}>{visibleValue(json ?? start)}</span>
      {sizeBytes === 0 && <em class="muted">empty</em>}
      {!isCompletePreview(preview) && <small>{formatBytes(sizeBytes)} in all</small>}
    </>
  );
}

export function ValueField({
  label,
  draft,
  rows,
}: {
  readonly label: string;
  readonly draft: Draft;
  readonly rows: number;
}) {
  const id = useId();
  const { text, form, forms, bytes } = draft;
  const isInvalid = bytes.value === undefined;
  return (
    <>
      <div class="head">
        <label for={id}>{label}</label>
        <fieldset class="choice">
          <legend class="hidden">Show it as</legend>
          {FORMS.map(([one, name]) => (
            <label key={one}>
              <input
                type="radio"
                name={id}
                checked={form.value === one}
                disabled={!forms.value.includes(one)}
                onChange={() => draft.show(one)}
              />{' '}
              {name}
            </label>
          ))}
        </fieldset>
      </div>
      <textarea
        id={id}
        rows={rows}
        spellcheck={false}
        aria-invalid={isInvalid}
        value={text.value}
        onInput={({ currentTarget }) => {
          text.value = currentTarget.value;
        }}
      />
      {isInvalid && (
        <p class="failure">
          {form.value === 'json'
            ? 'This is not valid JSON. Choose Text to save it as it is.'
            : 'These are not hexadecimal digits in pairs.'}
        </p>
      )}
    </>
  );
}
