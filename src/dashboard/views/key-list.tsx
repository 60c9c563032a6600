/** The folders and keys with a prefix, with the type, size and TTL of each key. */
import { parseStructureKey } from '../../client/inspection/structure-keys.js';
import { fromLatin1, parseKey, shorten, toLatin1, visibleKey, visibleValue } from '../bytes.js';
import type { KeyRow } from '../key-folders.js';
import type { KeySearch } from '../key-search.js';
import type { KeyMetadataView } from '../keys.js';
import { Alert } from '../parts/controls.js';
import { formatKeySize, formatTtl, TypeBadge } from '../parts/value.js';
import { updateSelection } from '../route.js';

const MAX_BREADCRUMBS = 8;
const MAX_SHOWN_BYTES = 200;

const toVisible = (name: string): string => visibleKey(fromLatin1(name));

/** Truncates before escaping, since a key may have 64 kB. The cut does not split a UTF-8 character. */
function formatName(name: string): string {
  if (name.length <= MAX_SHOWN_BYTES) return toVisible(name);
  return `${toVisible(name.slice(0, MAX_SHOWN_BYTES).replace(/[\xc0-\xff][\x80-\xbf]*$/, ''))}…`;
}

function formatLabel(name: string, hiddenBytes: number): string {
  const key = name.startsWith('table:') ? fromLatin1(name) : '';
  const tuple = typeof key === 'string' ? parseStructureKey(key)?.tuple : undefined;
  if (tuple === undefined) return formatName(name.slice(hiddenBytes) || name);
  return name.slice(hiddenBytes, tuple.offset) + visibleValue(shorten(tuple.text, MAX_SHOWN_BYTES));
}

export function Breadcrumbs({ prefix }: { readonly prefix: string }) {
  const folders = prefix.split(':').slice(0, -1).slice(0, MAX_BREADCRUMBS);
  if (folders.length === 0) return null;
  return (
    <div class="crumbs">
      <button type="button" onClick={() => updateSelection({ prefix: '' })}>
        All keys
      </button>
      {folders.map((folder, index) => (
        <button
          type="button"
          key={index}
          onClick={() => updateSelection({ prefix: `${folders.slice(0, index + 1).join(':')}:` })}
        >
          {shorten(folder, 30)}:
        </button>
      ))}
    </div>
  );
}

interface RowProps {
  readonly row: KeyRow;
  /** The breadcrumbs show this many bytes of the name. */
  readonly hiddenBytes: number;
  readonly metadata: KeyMetadataView | undefined;
  readonly isOpened: boolean;
}

function Row({ row: { name, count, isPartial }, hiddenBytes, metadata, isOpened }: RowProps) {
  const label = formatLabel(name, hiddenBytes);
  if (count !== undefined)
    return (
      <tr class="folder">
        <td colSpan={2}>
          <button type="button" onClick={() => updateSelection({ prefix: toVisible(name) })}>
            {label}
          </button>
        </td>
        <td class="number muted">
          {count.toLocaleString('en')}
          {isPartial === true && '+'} keys
        </td>
        <td />
      </tr>
    );
  return (
    <tr class={isOpened ? 'chosen' : ''}>
      <td>
        <button
          type="button"
          aria-current={isOpened}
          title={formatName(name)}
          onClick={() => updateSelection({ key: toVisible(name) })}
        >
          {name === '' ? <em>the empty key</em> : label}
        </button>
      </td>
      <td>
        <TypeBadge type={metadata?.type} />
      </td>
      <td class="number muted">{metadata && formatKeySize(metadata)}</td>
      <td class="number muted">{metadata && formatTtl(metadata)}</td>
    </tr>
  );
}

interface ListProps {
  readonly search: KeySearch;
  readonly isFolded: boolean;
  /** The open key, as `visibleKey` shows it. */
  readonly opened: string | undefined;
}

export function KeyList({ search, isFolded, opened }: ListProps) {
  const { rows, metadata, isBusy, failure, hasMore, prefix } = search;
  const openedName = opened === undefined ? undefined : toLatin1(parseKey(opened));
  const hiddenBytes = isFolded ? prefix.lastIndexOf(':') + 1 : 0;
  const isEmpty = !isBusy.value && !hasMore.value && failure.value === '' && rows.value.length === 0;
  return (
    <>
      {rows.value.length > 0 && (
        <div class="keys">
          <table class="rows" aria-busy={isBusy.value}>
            <thead>
              <tr>
                <th scope="col">Key</th>
                <th scope="col">Type</th>
                <th scope="col" class="number">
                  Size
                </th>
                <th scope="col" class="number">
                  TTL
                </th>
              </tr>
            </thead>
            <tbody>
              {rows.value.map((row) => (
                <Row
                  key={`${row.count === undefined} ${row.name}`}
                  {...{ row, hiddenBytes }}
                  metadata={metadata.value.get(row.name)}
                  isOpened={row.name === openedName}
                />
              ))}
            </tbody>
          </table>
        </div>
      )}
      <Alert message={failure.value} />
      {isBusy.value && (
        <p class="muted searching" role="status">
          Searching …
        </p>
      )}
      {isEmpty && <p class="empty">{prefix === '' ? 'This bucket is empty.' : 'No key has this prefix.'}</p>}
      {!isBusy.value && hasMore.value && (
        <button type="button" onClick={() => void search.more()}>
          Show more
        </button>
      )}
    </>
  );
}
