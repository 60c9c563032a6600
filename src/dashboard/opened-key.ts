/** The key that is open: what is known of it, and the value as the user is changing it. */
import { signal } from '@preact/signals';
import type { JsonBytes } from '../api/status/key-details.js';
import type { BucketOverview } from '../api/status/overview.js';
import { parseStructureKey, type StructureKey } from '../client/inspection/structure-keys.js';
import { Action } from './action.js';
import { visibleKey } from './bytes.js';
import { type CollectionKind, isCollectionKind, RemoteCollection } from './collection.js';
import { Draft } from './draft.js';
import { getErrorMessage } from './http.js';
import {
  deleteRemoteKey,
  expireKey,
  type FetchedValue,
  fetchKeyMetadata,
  isOrdered,
  type KeyMetadataView,
  readKey,
  writeKey,
} from './keys.js';
import { OpenedCollection } from './opened-collection.js';

export interface StringContent {
  readonly is: 'string';
  /** A key that does not exist yet has no stored value. */
  readonly stored: FetchedValue | undefined;
  readonly draft: Draft;
}

type Content =
  | { readonly is: 'loading' }
  | { readonly is: 'failed'; readonly message: string }
  | { readonly is: 'collection'; readonly opened: OpenedCollection }
  | StringContent;

function download(name: string, bytes: Uint8Array<ArrayBuffer>): void {
  const url = URL.createObjectURL(new Blob([bytes]));
  const link = document.createElement('a');
  link.href = url;
  link.download = name.replace(/[^\w.-]+/g, '_').slice(0, 100) || 'value';
  link.click();
  URL.revokeObjectURL(url);
}

/**
 * Returns the `ttl` that preserves a key's expiry time on a write. A key without one gets `0`, so that the bucket's TTL does not
 * apply.
 */
function keepTtl(expiresAtMs: number | undefined): string {
  return expiresAtMs === undefined ? '0' : `${Math.max(1, Math.round(expiresAtMs - Date.now()))}ms`;
}

export class OpenedKey {
  readonly bucket: BucketOverview;
  readonly name: JsonBytes;
  readonly title: string;
  /** The table or queue that owns the key. Such a key changes only after the user has confirmed the warning. */
  readonly structure: StructureKey | undefined;
  readonly isChangeConfirmed = signal(false);
  readonly metadata = signal<KeyMetadataView | undefined>(undefined);
  readonly content = signal<Content>({ is: 'loading' });
  /** The TTL as the user has typed it. While it is empty, the key's TTL stays unchanged. */
  readonly ttl = signal('');
  readonly action = new Action();
  /** Called after the user has changed the key. */
  onChange: () => void = () => undefined;
  readonly #ending = new AbortController();
  #lastRead = 0;

  constructor(bucket: BucketOverview, name: JsonBytes) {
    this.bucket = bucket;
    this.name = name;
    this.title = visibleKey(name);
    this.structure = typeof name === 'string' && isOrdered(bucket) ? parseStructureKey(name) : undefined;
  }

  get exists(): boolean {
    const { value: content } = this.content;
    return content.is === 'string' ? content.stored !== undefined : this.metadata.value?.type !== 'none';
  }

  close(): void {
    this.#ending.abort();
  }

  /** Never rejects. `isWhole` also fetches a long string. With `keepsEdits` a value that the user is editing stays. */
  async read({ isWhole = false, keepsEdits = false } = {}): Promise<void> {
    const { signal: ending } = this.#ending;
    const read = ++this.#lastRead;
    const before = this.content.value;
    try {
      const [metadata] = await fetchKeyMetadata(this.bucket, [this.name], ending);
      const type = metadata?.type;
      // The key of a queue disappears whenever it is empty. The page keeps showing it as a collection meanwhile.
      const isSame =
        before.is === 'collection' && (type === 'none' || type === before.opened.collection.type);
      let content: Content = before;
      if (!isSame && isCollectionKind(type)) content = this.#openCollection(type);
      else if (!isSame) content = await this.#readString(isWhole, metadata?.size);
      if (content.is === 'collection') await content.opened.reload(type !== 'none');
      if (read !== this.#lastRead || (keepsEdits && before.is === 'string' && before.draft.isChanged)) return;
      this.metadata.value = metadata;
      this.content.value = content;
    } catch (error) {
      if (read === this.#lastRead && !ending.aborted)
        this.content.value = { is: 'failed', message: getErrorMessage(error) };
    }
  }

  /** Reads the key again after another client has changed it, unless that would discard the user's edits. */
  async refresh(): Promise<void> {
    if (!this.action.isBusy.value) await this.read({ keepsEdits: true });
  }

  /** Chooses the type of a key that does not exist yet. */
  chooseType(type: string): void {
    this.content.value = isCollectionKind(type)
      ? this.#openCollection(type)
      : { is: 'string', stored: undefined, draft: new Draft() };
  }

  /** Runs a write, and then shows the key as it is now. */
  change(message: string, write: () => Promise<void>, isWhole = false): Promise<void> {
    return this.action.attempt(async () => {
      if (this.structure !== undefined && !this.isChangeConfirmed.value)
        throw new Error('Nothing was changed. Read the warning, and choose “Change it anyway” first.');
      await write();
      await this.read({ isWhole });
      this.onChange();
      return message;
    });
  }

  async saveString({ stored, draft }: StringContent): Promise<void> {
    const { value: bytes } = draft.bytes;
    if (bytes === undefined) return;
    const write = async (): Promise<void> => {
      // The node tells the time that is left now, in milliseconds. The value's header serves users who may not ask for that.
      const [current] = await fetchKeyMetadata(this.bucket, [this.name], this.#ending.signal);
      const kept = stored && keepTtl(current?.expiresAtMs ?? stored.expiresAtMs);
      await writeKey(this.bucket, this.name, bytes, stored, this.ttl.value.trim() || kept);
      this.ttl.value = '';
    };
    await this.change('Saved.', write, true);
  }

  saveTtl(): Promise<void> {
    return this.change('Saved.', async () => {
      await expireKey(this.bucket, this.name, this.ttl.value.trim());
      this.ttl.value = '';
    });
  }

  remove(): Promise<void> {
    const { value: content } = this.content;
    return this.change('Deleted.', () =>
      deleteRemoteKey(this.bucket, this.name, content.is === 'string' ? content.stored?.version : undefined),
    );
  }

  readWhole(): Promise<void> {
    return this.action.attempt(async () => {
      await this.read({ isWhole: true });
      return '';
    });
  }

  download(): Promise<void> {
    return this.action.attempt(async () => {
      const stored = await readKey(this.bucket, this.name, this.#ending.signal, { isWhole: true });
      if (stored?.bytes === undefined) return 'The key is gone.';
      download(this.title, stored.bytes);
      return 'Downloaded.';
    });
  }

  #openCollection(type: CollectionKind): Content {
    return {
      is: 'collection',
      opened: new OpenedCollection(new RemoteCollection(this.bucket, this.name, type)),
    };
  }

  async #readString(isWhole: boolean, expectedBytes = 0): Promise<StringContent> {
    const stored = await readKey(this.bucket, this.name, this.#ending.signal, { isWhole, expectedBytes });
    const { value: before } = this.content;
    // An unchanged value keeps its field, with the form and the scroll position that the user has chosen.
    const isSame = before.is === 'string' && !isWhole && before.stored?.version === stored?.version;
    return isSame ? before : { is: 'string', stored, draft: new Draft(stored?.bytes) };
  }
}
