/** Lists keys by prefix, and opens one of them. The rights of the user decide what can be seen and changed. */
import { useSignal } from '@preact/signals';
import { useCallback, useEffect, useMemo, useRef } from 'preact/hooks';
import type { JsonBytes } from '../../api/status/key-details.js';
import type { BucketOverview } from '../../api/status/overview.js';
import { formatKeyLabel, parseKey, shorten, visibleKey } from '../bytes.js';
import { KeySearch } from '../key-search.js';
import { BucketSelect } from '../parts/bucket-select.js';
import { Checkbox, FollowSwitch } from '../parts/controls.js';
import { formatKeySize, TypeBadge } from '../parts/value.js';
import { rightsDigest } from '../rights.js';
import { route, updateSelection } from '../route.js';
import { KeyEditor } from './key-editor.js';
import { Breadcrumbs, KeyList } from './key-list.js';

/** The search begins this long after the last letter. */
const TYPING_MS = 200;

function Changes({ search }: { readonly search: KeySearch }) {
  const { value: changes } = search.changes;
  return (
    <section class="card hint" aria-label="Latest changes">
      <h2>Latest changes</h2>
      {changes.length === 0 && <p class="empty">No key has changed yet.</p>}
      <table class="rows changed">
        <tbody>
          {changes.map(({ key, atMs, metadata }, index) => (
            <tr key={index}>
              <td class="muted">{new Date(atMs).toLocaleTimeString()}</td>
              <td>
                <button type="button" onClick={() => updateSelection({ key: visibleKey(key) })}>
                  {shorten(formatKeyLabel(key))}
                </button>
              </td>
              <td>
                <TypeBadge type={metadata.type} />
              </td>
              <td class="number muted">{formatKeySize(metadata)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

function SearchForm({ prefix }: { readonly prefix: string }) {
  return (
    <search>
      <form
        class="find"
        onSubmit={(event) => {
          event.preventDefault();
          updateSelection({ key: visibleKey(parseKey(prefix)) });
        }}
      >
        <input
          type="search"
          aria-label="Beginning of the key"
          placeholder="Key or prefix"
          autocapitalize="off"
          spellcheck={false}
          value={prefix}
          onInput={({ currentTarget }) => updateSelection({ prefix: currentTarget.value }, 'replace')}
        />
        <button type="submit" title="Open exactly this key, even if it does not exist yet">
          Open
        </button>
      </form>
    </search>
  );
}

/** An instance serves one bucket, so the parent must create a new one when the bucket changes. */
function Browser({ bucket }: { readonly bucket: BucketOverview }) {
  const { prefix, key } = route.value;
  const isFolded = useSignal(true);
  const isFollowing = useSignal(false);
  const search = useMemo(
    () => new KeySearch(bucket, parseKey(prefix), isFolded.value),
    [prefix, isFolded.value, rightsDigest.value],
  );
  const update = useCallback((keys: readonly JsonBytes[] | undefined) => search.update(keys), [search]);
  const list = useRef<HTMLElement>(null);

  useEffect(() => {
    const isTyping = list.current?.querySelector('[type="search"]') === document.activeElement;
    const timer = setTimeout(() => void search.reload(), isTyping ? TYPING_MS : 0);
    return () => {
      clearTimeout(timer);
      search.stop();
    };
  }, [search]);

  return (
    <div class={`browser ${key === undefined ? '' : 'opened'}`}>
      <section class="card" ref={list} aria-label="List of keys">
        <SearchForm prefix={prefix} />
        <div class="head options">
          <Checkbox label="Fold by :" isChecked={isFolded} />
          <FollowSwitch
            label="Follow live"
            isOn={isFollowing}
            bucket={bucket}
            prefix={parseKey(prefix)}
            onChange={update}
          />
        </div>
        <Breadcrumbs prefix={prefix} />
        <KeyList search={search} isFolded={isFolded.value} opened={key} />
      </section>
      {key !== undefined && (
        <KeyEditor key={key} bucket={bucket} name={parseKey(key)} onChange={(name) => void update([name])} />
      )}
      {key === undefined && isFollowing.value && bucket.linearizable && <Changes search={search} />}
      {key === undefined && !(isFollowing.value && bucket.linearizable) && (
        <section class="card empty hint">
          <p>Choose a key to see its value, or type a new one and press Enter.</p>
        </section>
      )}
    </div>
  );
}

export function KeysView() {
  return <BucketSelect>{(bucket) => <Browser key={bucket.name} bucket={bucket} />}</BucketSelect>;
}
