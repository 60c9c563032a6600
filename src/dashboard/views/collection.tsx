/** One page of a hash, list, set, sorted set or stream, with the controls that lead to the others. */
import { useSignal } from '@preact/signals';
import type { ElementJson } from '../../api/status/key-details.js';
import { parseKey, shorten, visibleKey, visibleValue } from '../bytes.js';
import { COLLECTIONS, type CollectionKind, PAGE_ELEMENTS, type StoredElement } from '../collection.js';
import type { OpenedCollection } from '../opened-collection.js';
import { ELEMENT_COMMANDS, OpenedElement } from '../opened-element.js';
import type { OpenedKey } from '../opened-key.js';
import { Alert } from '../parts/controls.js';
import { ValueText } from '../parts/value.js';
import { ElementEditor } from './element-editor.js';
import { StreamGroups } from './stream-groups.js';

const COLUMNS: Readonly<Record<CollectionKind, readonly string[]>> = {
  hash: ['Field', 'Value'],
  list: ['Index', 'Value'],
  set: ['Member'],
  zset: ['Member', 'Score'],
  stream: ['ID', 'Fields'],
};

const ORDERS: Readonly<Partial<Record<CollectionKind, readonly [forward: string, reverse: string]>>> = {
  zset: ['Lowest first', 'Highest first'],
  stream: ['Oldest first', 'Newest first'],
};

/** A row shows this many fields of a stream entry. */
const ROW_FIELDS = 8;

export interface CollectionProps {
  readonly owner: OpenedKey;
  readonly opened: OpenedCollection;
}

/** Opens the element that `find` resolves to. */
function openElement(
  { owner, opened }: CollectionProps,
  find: () => Promise<StoredElement | undefined>,
): Promise<void> {
  return owner.action.attempt(async () => {
    const { collection } = opened;
    const element = await find();
    if (element === undefined)
      throw new Error(
        `The ${COLLECTIONS[collection.type].title} has no such ${COLLECTIONS[collection.type].one}.`,
      );
    const showsTtl = collection.type === 'hash' && owner.needs('hpttl').disabled !== true;
    const expiresAtMs = showsTtl ? await collection.readFieldExpiry(element.name) : undefined;
    opened.element.value = new OpenedElement(collection, element, expiresAtMs);
    return '';
  });
}

function Toolbar(props: CollectionProps) {
  const { owner, opened } = props;
  const { collection, isReverse } = opened;
  const { one } = COLLECTIONS[collection.type];
  const { add, compare } = ELEMENT_COMMANDS[collection.type];
  const orders = ORDERS[collection.type];
  const isList = collection.type === 'list';
  const typed = useSignal('');
  const label = isList ? 'Go to index' : `Find ${one}`;
  return (
    <form
      class="actions"
      onSubmit={(event) => {
        event.preventDefault();
        void (isList
          ? opened.jump(Number(typed.value))
          : openElement(props, () => collection.find(parseKey(typed.value))));
      }}
    >
      {collection.type !== 'stream' && (
        <input
          aria-label={label}
          placeholder={label}
          pattern={isList ? '[0-9]{1,15}' : undefined}
          spellcheck={false}
          value={typed.value}
          onInput={({ currentTarget }) => {
            typed.value = currentTarget.value;
          }}
        />
      )}
      {orders !== undefined && (
        <select
          aria-label="Order"
          value={String(isReverse.value)}
          onChange={({ currentTarget }) => void opened.reverse(currentTarget.value === 'true')}
        >
          <option value="false">{orders[0]}</option>
          <option value="true">{orders[1]}</option>
        </select>
      )}
      <button
        type="button"
        class="end"
        {...owner.needs(...add, ...compare)}
        onClick={() => {
          opened.element.value = new OpenedElement(collection);
        }}
      >
        Add {one}
      </button>
    </form>
  );
}

function EntryFields({ fields = [], fieldCount = 0 }: ElementJson) {
  return (
    <span class="value">
      {fields.slice(0, ROW_FIELDS).map(([name, value], index) => (
        <span key={index}>
          <span class="muted">{shorten(visibleKey(name.start), 60)}</span>{' '}
          {shorten(visibleValue(value.start), 120)}{' '}
        </span>
      ))}
      {fieldCount > ROW_FIELDS && '…'}
    </span>
  );
}

function Elements(props: CollectionProps) {
  const { collection, page, failure } = props.opened;
  const { type } = collection;
  const elements = page.value?.elements ?? [];
  if (failure.value !== '') return <Alert message={failure.value} />;
  if (elements.length === 0) return <p class="empty">No {COLLECTIONS[type].many} here.</p>;
  return (
    <div class={`elements ${type}`}>
      <table class="rows">
        <thead>
          <tr>
            {COLUMNS[type].map((name) => (
              <th key={name} scope="col">
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {elements.map((element, index) => (
            <tr key={index}>
              <td>
                <button
                  type="button"
                  onClick={() =>
                    void openElement(props, () => collection.complete(element, props.opened.version))
                  }
                >
                  {element.name === '' ? <em>empty</em> : shorten(visibleKey(element.name))}
                </button>
              </td>
              {type !== 'set' && (
                <td>
                  {element.value === undefined ? (
                    <EntryFields {...element} />
                  ) : (
                    <ValueText preview={element.value} isFormatted={type === 'hash'} />
                  )}
                </td>
              )}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function Pager({ owner, opened }: CollectionProps) {
  const { isIndexed, firstIndex } = opened;
  const { elements = [], cursor = null } = opened.page.value ?? {};
  const size = owner.metadata.value?.size;
  const isFirst = opened.cursors.value.length === 0;
  // A full page has a cursor even when it is the last one.
  const isLast =
    cursor === null || (size !== undefined && (isIndexed || isFirst) && firstIndex + elements.length >= size);
  if (isFirst && isLast) return null;
  const range = `${(firstIndex + 1).toLocaleString('en')}–${(firstIndex + elements.length).toLocaleString('en')}`;
  return (
    <div class="actions pager">
      <span class="muted">
        {isIndexed && elements.length > 0
          ? `${range} of ${size?.toLocaleString('en') ?? '?'}`
          : `Page ${opened.cursors.value.length + 1}`}
      </span>
      <button type="button" class="end" disabled={isFirst} onClick={() => void opened.first()}>
        First
      </button>
      <button type="button" disabled={isFirst} onClick={() => void opened.previous()}>
        Previous
      </button>
      <button type="button" disabled={isLast} onClick={() => void opened.next()}>
        Next
      </button>
      {isIndexed && size !== undefined && (
        <button type="button" disabled={isLast} onClick={() => void opened.jump(size - PAGE_ELEMENTS)}>
          Last
        </button>
      )}
    </div>
  );
}

export function CollectionView(props: CollectionProps) {
  const { owner, opened } = props;
  const { value: element } = opened.element;
  return (
    <>
      <Toolbar {...props} />
      {element !== undefined && <ElementEditor owner={owner} opened={opened} element={element} />}
      <Elements {...props} />
      <Pager {...props} />
      {opened.collection.type === 'stream' && owner.exists && <StreamGroups opened={opened} />}
    </>
  );
}
