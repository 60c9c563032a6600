/**
 * The key that is open: what is known of it, and the value as the user is changing it.
 *
 * Invariants: each write is conditional on the version that the page has shown. A conflict or a failed request never discards the
 * user's text; only the loss of the right to read does.
 */
import { batch, signal } from '@preact/signals';
import type { JsonBytes } from '../api/status/key-details.js';
import type { BucketOverview } from '../api/status/overview.js';
import { parseStructureKey, type StructureKey } from '../client/inspection/structure-keys.js';
import { Action } from './action.js';
import { visibleKey } from './bytes.js';
import { type CollectionKind, isCollectionKind, RemoteCollection } from './collection.js';
import { Draft } from './draft.js';
import { getErrorMessage, hasStatus } from './http.js';
import {
  ConflictError,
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
import { ELEMENT_COMMANDS, type ShownKey } from './opened-element.js';
import { type ButtonDenial, denyButton, fetchDeniedCommands } from './rights.js';

/** The commands of the editor that a user who may read a key can lack. */
const CHECKED_COMMANDS = [
  ...new Set(
    Object.values(ELEMENT_COMMANDS).flatMap(({ add, save, remove, compare }) => [
      ...add,
      ...save,
      ...remove,
      ...compare,
    ]),
  ),
  ...['set', 'del', 'pexpire', 'lpush', 'hpttl'],
];
const UNSURE =
  'An eventual bucket cannot compare. The page has read the key again just before, but cannot be sure that no other write was lost.';

export interface StringContent {
  readonly is: 'string';
  /** A key that does not exist yet has no stored value. */
  readonly stored: FetchedValue | undefined;
  readonly draft: Draft;
  /** Whether the draft was made from an earlier value than the stored one. */
  readonly isConflict?: true;
}

type Content =
  | { readonly is: 'loading' }
  | { readonly is: 'failed'; readonly message: string }
  | { readonly is: 'collection'; readonly opened: OpenedCollection }
  | StringContent;

interface ReadOptions {
  /** Whether a long string is fetched too. */
  readonly isWhole?: boolean;
  /** What happens to the user's text if the key has changed: it goes, it stays alone, or it is shown next to the new value. */
  readonly edits?: 'discard' | 'keep' | 'compare';
}

function toStringContent(stored: FetchedValue | undefined): StringContent {
  return { is: 'string', stored, draft: new Draft(stored?.bytes) };
}

function hasEdits(content: Content): boolean {
  if (content.is === 'string') return content.draft.isChanged;
  return content.is === 'collection' && content.opened.element.value !== undefined;
}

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
  /** Why the shown content could not be read again, or empty. */
  readonly readFailure = signal('');
  /** The TTL as the user has typed it. While it is empty, the key's TTL stays unchanged. */
  readonly ttl = signal('');
  readonly action = new Action();
  /** Called after the user has changed the key. */
  onChange: () => void = () => undefined;
  readonly #denied = signal<readonly string[]>([]);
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
    const type = this.metadata.value?.type;
    return content.is === 'string' ? content.stored !== undefined || isCollectionKind(type) : type !== 'none';
  }

  get shown(): ShownKey {
    const { exists } = this;
    return { exists, mayExpire: exists && this.metadata.value?.expiresAtMs !== null };
  }

  /** The version that the page shows, or empty if it is not known. */
  get #version(): string {
    const { value: content } = this.content;
    if (content.is === 'collection') return content.opened.version;
    return content.is === 'string' ? (content.stored?.version ?? '') : '';
  }

  /** Without a version, the page cannot change the key as a whole on a condition. */
  get hasVersion(): boolean {
    return this.#version !== '';
  }

  /** Returns the attributes of a button that runs these commands. */
  needs(...commands: readonly string[]): ButtonDenial {
    return denyButton(this.#denied.value, commands);
  }

  close(): void {
    this.#ending.abort();
  }

  /** Never rejects. */
  async read({ isWhole = false, edits = 'discard' }: ReadOptions = {}): Promise<void> {
    const { signal: ending } = this.#ending;
    const read = ++this.#lastRead;
    try {
      const [[metadata], denied] = await Promise.all([
        fetchKeyMetadata(this.bucket, [this.name], ending),
        fetchDeniedCommands(this.bucket.name, this.name, CHECKED_COMMANDS),
      ]);
      const content = await this.#readContent(metadata, isWhole);
      if (read !== this.#lastRead) return;
      batch(() => {
        this.#denied.value = denied;
        this.readFailure.value = '';
        this.#show(metadata, content, edits);
      });
    } catch (error) {
      if (read === this.#lastRead && !ending.aborted) this.#showFailure(error);
    }
  }

  /** Reads the key again after another client has changed it, unless that would discard the user's edits. */
  async refresh(): Promise<void> {
    if (!this.action.isBusy.value) await this.read({ edits: 'keep' });
  }

  /** Chooses the type of a key that does not exist yet. */
  chooseType(type: string): void {
    this.content.value = isCollectionKind(type) ? this.#openCollection(type) : toStringContent(undefined);
  }

  /** Runs a write, and then shows the key as it is now. */
  change(message: string, write: () => Promise<void>, isWhole = false): Promise<void> {
    return this.action.attempt(async () => {
      if (this.structure !== undefined && !this.isChangeConfirmed.value)
        throw new Error('Nothing was changed. Read the warning, and choose “Change it anyway” first.');
      try {
        if (!this.bucket.linearizable) await this.#checkUnchanged();
        await write();
      } catch (error) {
        if (!(error instanceof ConflictError || hasStatus(error, 412))) throw error;
        await this.read({ edits: 'compare' });
        this.onChange();
        throw error instanceof ConflictError ? error : new ConflictError();
      }
      await this.read({ isWhole });
      this.onChange();
      return this.bucket.linearizable ? message : `${message} ${UNSURE}`;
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
      await expireKey(this.bucket, this.name, this.#version, this.ttl.value.trim());
      this.ttl.value = '';
    });
  }

  remove(): Promise<void> {
    return this.change('Deleted.', () => deleteRemoteKey(this.bucket, this.name, this.#version));
  }

  /** Shows the stored value instead of the user's text. */
  reopen(options: ReadOptions = {}): Promise<void> {
    return this.action.attempt(async () => {
      await this.read(options);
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

  /** An eventual bucket has no conditional writes, so this comparison is all that the page can do. */
  async #checkUnchanged(): Promise<void> {
    const current = await readKey(this.bucket, this.name, this.#ending.signal);
    if ((current?.version ?? '') !== this.#version) throw new ConflictError();
  }

  async #readContent(metadata: KeyMetadataView | undefined, isWhole: boolean): Promise<Content> {
    const { value: before } = this.content;
    const type = metadata?.type;
    // The key of a queue disappears whenever it is empty. The page keeps showing it as a collection meanwhile.
    const isSame = before.is === 'collection' && (type === 'none' || type === before.opened.collection.type);
    let content: Content = before;
    if (!isSame)
      content = isCollectionKind(type)
        ? this.#openCollection(type)
        : await this.#readString(isWhole, metadata?.size);
    if (content.is === 'collection') await content.opened.reload(type !== 'none');
    return content;
  }

  #show(metadata: KeyMetadataView | undefined, content: Content, edits: ReadOptions['edits']): void {
    const { value: before } = this.content;
    const isDiscarded = edits === 'discard' || !hasEdits(before);
    if (isDiscarded || content === before) {
      this.metadata.value = metadata;
      // After a conflict, an unchanged value still has the user's text in its field.
      const hasStaleDraft = isDiscarded && content.is === 'string' && content.isConflict === true;
      this.content.value = hasStaleDraft ? toStringContent(content.stored) : content;
    } else if (edits === 'compare' && before.is === 'string') {
      this.metadata.value = metadata;
      const stored = content.is === 'string' ? content.stored : undefined;
      this.content.value = { is: 'string', stored, draft: before.draft, isConflict: true };
    }
  }

  #showFailure(error: unknown): void {
    const { is } = this.content.value;
    const isKept = (is === 'string' || is === 'collection') && !hasStatus(error, 403);
    this.readFailure.value = isKept ? getErrorMessage(error) : '';
    if (isKept) return;
    this.metadata.value = undefined;
    this.content.value = { is: 'failed', message: getErrorMessage(error) };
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
    return isSame ? before : toStringContent(stored);
  }
}
