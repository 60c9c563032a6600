/** One key: its type, size and TTL, its value or its elements, and what can be done with it. */
import { useSignal } from '@preact/signals';
import { useCallback, useEffect, useMemo } from 'preact/hooks';
import type { JsonBytes } from '../../api/status/key-details.js';
import type { BucketOverview } from '../../api/status/overview.js';
import { formatKeyLabel, shorten, toJsonBytes } from '../bytes.js';
import { statusFailure } from '../cluster.js';
import { areBytesEqual, COLLECTIONS, isCollectionKind } from '../collection.js';
import type { FetchedValue } from '../keys.js';
import { OpenedKey, type StringContent } from '../opened-key.js';
import { StoredNow } from '../parts/conflict.js';
import { Alert, DeleteButton, FollowSwitch, TextField } from '../parts/controls.js';
import { formatKeySize, formatTtl, TypeBadge, ValueField, ValueText } from '../parts/value.js';
import { rightsDigest } from '../rights.js';
import { updateSelection } from '../route.js';
import { OwnedKeyNotice } from '../structures/notices.js';
import { CollectionView } from './collection.js';

/** Larger values are not editable, because a text field would block the page for seconds. */
const MAX_EDITED_BYTES = 1024 * 1024;
const TTL_HINT = '30s, 15m, 2h, 7d; 0 for none';

interface KeyProps {
  readonly opened: OpenedKey;
}

function Metadata({ opened }: KeyProps) {
  const [metadata, content] = [opened.metadata.value, opened.content.value];
  if (metadata === undefined) return null;
  const version = content.is === 'string' ? content.stored?.version : undefined;
  const parts = [
    formatKeySize(metadata),
    version ? `version ${version}` : '',
    typeof metadata.expiresAtMs === 'number' ? `expires in ${formatTtl(metadata)}` : '',
    metadata.expiresAtMs === null ? 'does not expire' : '',
  ];
  return (
    <p class="muted facts">
      <TypeBadge type={metadata.type} /> {parts.filter((part) => part !== '').join(', ')}
    </p>
  );
}

function NewKey({ opened }: KeyProps) {
  const { value: content } = opened.content;
  return (
    <>
      <p class="muted facts">There is no such key. Saving creates it.</p>
      {opened.bucket.linearizable && (
        <select
          aria-label="Type"
          value={content.is === 'collection' ? content.opened.collection.type : 'string'}
          onChange={({ currentTarget }) => opened.chooseType(currentTarget.value)}
        >
          <option value="string">string</option>
          {Object.entries(COLLECTIONS).map(([type, { title }]) => (
            <option key={type} value={type}>
              {title}
            </option>
          ))}
        </select>
      )}
    </>
  );
}

function DeleteKey({ opened }: KeyProps) {
  return (
    <DeleteButton
      label="Delete key"
      isBusy={opened.action.isBusy.value}
      onDelete={() => opened.remove()}
      {...opened.needs('del')}
    />
  );
}

function Download({ opened }: KeyProps) {
  return (
    <button type="button" disabled={opened.action.isBusy.value} onClick={() => void opened.download()}>
      Download
    </button>
  );
}

/** The TTL and the deletion of a key whose value is not saved as a whole. */
function KeyActions({ opened }: KeyProps) {
  return (
    <form
      class="actions footer"
      onSubmit={(event) => {
        event.preventDefault();
        void opened.saveTtl();
      }}
    >
      <TextField label="Time to live" text={opened.ttl} placeholder="such as 15m" title={TTL_HINT} />
      <button
        type="submit"
        disabled={opened.action.isBusy.value || opened.ttl.value.trim() === ''}
        {...opened.needs('pexpire')}
      >
        Set
      </button>
      <DeleteKey opened={opened} />
    </form>
  );
}

/** Drops a UTF-8 character that the end of a preview cuts in two, so that text is still shown as text. */
function decodeStart(start: Uint8Array): JsonBytes {
  const candidates = [0, 1, 2, 3].map((cut) => toJsonBytes(start.subarray(0, start.length - cut)));
  return candidates.find((one) => typeof one === 'string') ?? toJsonBytes(start);
}

/** Shows a value that has been fetched, or else its start. */
function StoredText({ bytes, start = new Uint8Array(), sizeBytes }: FetchedValue) {
  return (
    <ValueText
      preview={{ start: bytes === undefined ? decodeStart(start) : toJsonBytes(bytes), sizeBytes }}
      isFormatted
    />
  );
}

function OtherValue({ opened, stored }: KeyProps & Pick<StringContent, 'stored'>) {
  const type = opened.metadata.value?.type;
  if (stored !== undefined)
    return (
      <StoredNow hint="Saving again replaces this with your text.">
        <StoredText {...stored} />
      </StoredNow>
    );
  if (isCollectionKind(type))
    return (
      <StoredNow hint="Your text cannot be saved over it.">The key is a {COLLECTIONS[type].title}.</StoredNow>
    );
  return <StoredNow hint="Saving again creates it with your text.">The key no longer exists.</StoredNow>;
}

function StringView({ opened, content }: KeyProps & { readonly content: StringContent }) {
  const { stored, draft, isConflict = false } = content;
  const isBusy = opened.action.isBusy.value;
  if (stored !== undefined && stored.bytes === undefined && !isConflict)
    return (
      <>
        <div class="preview">
          <StoredText {...stored} />
        </div>
        <div class="actions">
          {stored.sizeBytes <= MAX_EDITED_BYTES && (
            <button type="button" disabled={isBusy} onClick={() => void opened.reopen({ isWhole: true })}>
              Show the whole value
            </button>
          )}
          <Download opened={opened} />
        </div>
        {opened.hasVersion && <KeyActions opened={opened} />}
      </>
    );
  const unchanged = stored?.expiresAtMs === undefined ? 'none' : 'unchanged';
  return (
    <form
      class="stack"
      onSubmit={(event) => {
        event.preventDefault();
        void opened.saveString(content);
      }}
    >
      {isConflict && <OtherValue opened={opened} stored={stored} />}
      <ValueField label="Value" draft={draft} rows={isConflict ? 7 : 14} />
      <TextField
        label="Time to live"
        text={opened.ttl}
        placeholder={stored === undefined ? 'bucket default' : unchanged}
        title={TTL_HINT}
      />
      <div class="actions">
        <button
          type="submit"
          class="primary"
          disabled={isBusy || draft.bytes.value === undefined}
          {...opened.needs('set')}
        >
          Save
        </button>
        {isConflict && (
          <button type="button" disabled={isBusy} onClick={() => void opened.reopen()}>
            Discard my text
          </button>
        )}
        {stored !== undefined && <Download opened={opened} />}
        {stored !== undefined && <DeleteKey opened={opened} />}
      </div>
    </form>
  );
}

function KeyContent({ opened }: KeyProps) {
  const { value: content } = opened.content;
  if (content.is === 'loading')
    return (
      <p class="muted" role="status">
        Reading …
      </p>
    );
  if (content.is === 'failed') return <Alert message={content.message} />;
  if (content.is === 'string') return <StringView opened={opened} content={content} />;
  return (
    <>
      <CollectionView owner={opened} opened={content.opened} />
      {opened.exists && opened.hasVersion && <KeyActions opened={opened} />}
    </>
  );
}

interface EditorProps {
  readonly bucket: BucketOverview;
  readonly name: JsonBytes;
  /** Called after the user has changed the key. */
  readonly onChange: (name: JsonBytes) => void;
}

/** An instance serves one key, so the parent must create a new one when the key changes. */
export function KeyEditor({ bucket, name, onChange }: EditorProps) {
  const opened = useMemo(() => new OpenedKey(bucket, name), []);
  const isFollowing = useSignal(false);
  useEffect(() => {
    opened.onChange = () => onChange(opened.name);
  }, [onChange]);
  const isReachable = statusFailure.value === undefined;
  useEffect(() => {
    void opened.read({ edits: 'keep' });
  }, [rightsDigest.value]);
  useEffect(() => {
    if (isReachable && (opened.readFailure.value !== '' || opened.content.value.is === 'failed'))
      void opened.refresh();
  }, [isReachable]);
  useEffect(() => () => opened.close(), []);
  // The key is followed as a prefix, so changes of longer keys with that prefix are filtered out.
  const refresh = useCallback(async (keys: readonly JsonBytes[] | undefined) => {
    if (keys?.some((key) => areBytesEqual(key, opened.name)) !== false) await opened.refresh();
  }, []);
  const { isFailure, text } = opened.action.outcome.value;
  return (
    <section class="card editor stack" aria-label={`Key ${shorten(opened.title)}`}>
      <div class="head">
        <h2>{opened.title === '' ? 'The empty key' : shorten(formatKeyLabel(name), 2000)}</h2>
        <button type="button" class="quiet" onClick={() => updateSelection({ key: undefined })}>
          Close
        </button>
      </div>
      <div class="head options">
        {opened.exists ? <Metadata opened={opened} /> : <NewKey opened={opened} />}
        <FollowSwitch
          label="Follow this key"
          isOn={isFollowing}
          bucket={bucket}
          prefix={name}
          onChange={refresh}
        />
      </div>
      <OwnedKeyNotice opened={opened} />
      <p role="status" class={isFailure ? 'failure' : 'good'}>
        {text}
      </p>
      <Alert message={opened.readFailure.value} />
      <KeyContent opened={opened} />
    </section>
  );
}
