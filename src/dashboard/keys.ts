/** Finds, reads and writes keys over the node's HTTP API. */
import type { JsonBytes, KeyDetails } from '../api/status/key-details.js';
import type { BucketOverview } from '../api/status/overview.js';
import { encodeKeyForUrl, jsonToBytes, toJsonBytes } from './bytes.js';
import { fetchFromNode, hasStatus, postJson } from './http.js';

/** Longer values are fetched only when they are asked for. */
export const LONG_VALUE_BYTES = 256 * 1024;
const PREVIEW_BYTES = 2048;
const DESCRIBED_KEYS = 500;
/** Long keys are described in several requests, whose bodies stay below the node's limit. */
const DESCRIBED_CHARACTERS = 1024 * 1024;

/** A write was not made, because the key is not as the page has shown it. */
export class ConflictError extends Error {
  static readonly CHANGED = 'Another client has changed this key since you opened it, so nothing was done.';

  constructor(message = ConflictError.CHANGED) {
    super(message);
  }
}

export interface KeyListPage {
  readonly keys: readonly JsonBytes[];
  /** Undefined if there are no more keys. */
  readonly cursor: string | undefined;
}

export interface FetchedValue {
  readonly sizeBytes: number;
  /** Undefined if the value is long and has not been fetched. */
  readonly bytes: Uint8Array<ArrayBuffer> | undefined;
  /** The first bytes of a value that has not been fetched. */
  readonly start?: Uint8Array;
  /** Empty when it is not known. */
  readonly version: string;
  /** Undefined if the key does not expire, or its expiry is not known. */
  readonly expiresAtMs: number | undefined;
}

export interface KeyMetadataView extends Omit<KeyDetails, 'ttlMs'> {
  /** The expiry time by the browser's clock, or null if the key does not expire. */
  readonly expiresAtMs: number | null | undefined;
}

interface Listing {
  readonly keys?: readonly JsonBytes[];
  readonly entries?: readonly { readonly key: JsonBytes }[];
  readonly cursor: string | null;
}

export const bucketPath = (route: string, { name }: BucketOverview): string =>
  `/v1/${route}/${encodeURIComponent(name)}`;

/** Only a bucket whose keys are kept together in one slot can list them in order at the cost of one page. */
export const isOrdered = (bucket: BucketOverview): boolean => bucket.keys === 'together';

export interface ListPosition {
  /** The first key, in an ordered bucket. */
  readonly from?: JsonBytes | undefined;
  readonly cursor?: string | undefined;
}

export async function fetchKeyPage(
  bucket: BucketOverview,
  prefix: JsonBytes,
  { from, cursor }: ListPosition,
  signal: AbortSignal,
): Promise<KeyListPage> {
  const query = [
    `prefix=${encodeKeyForUrl(prefix)}`,
    isOrdered(bucket) ? 'keysOnly=true&limit=1000' : 'limit=2000',
    ...(from === undefined ? [] : [`from=${encodeKeyForUrl(from)}`]),
    ...(cursor === undefined ? [] : [`cursor=${cursor}`]),
  ];
  const path = bucketPath(isOrdered(bucket) ? 'entries' : 'kv', bucket);
  const listing = (await (await fetchFromNode(`${path}?${query.join('&')}`, { signal })).json()) as Listing;
  const keys = listing.keys ?? listing.entries?.map(({ key }) => key) ?? [];
  return { keys, cursor: listing.cursor ?? undefined };
}

/** Returns the metadata (type, size and expiry) of each key, in order. */
export async function fetchKeyMetadata(
  bucket: BucketOverview,
  keys: readonly JsonBytes[],
  signal: AbortSignal,
): Promise<readonly KeyMetadataView[]> {
  const metadata: KeyMetadataView[] = [];
  let batch: JsonBytes[] = [];
  let characters = 0;
  for (const [index, key] of keys.entries()) {
    batch.push(key);
    characters += JSON.stringify(key).length;
    if (index < keys.length - 1 && batch.length < DESCRIBED_KEYS && characters < DESCRIBED_CHARACTERS)
      continue;
    const response = await postJson<{ readonly keys: readonly KeyDetails[] }>(
      bucketPath('describe', bucket),
      batch,
      signal,
    );
    for (const { ttlMs, ...details } of response.keys)
      metadata.push({ ...details, expiresAtMs: typeof ttlMs === 'number' ? Date.now() + ttlMs : ttlMs });
    batch = [];
    characters = 0;
  }
  return metadata;
}

/** Browsers treat these keys as dot segments of the URL path, however they are encoded. */
const isDotSegment = (key: JsonBytes): boolean => key === '.' || key === '..';

const toKeyPath = (bucket: BucketOverview, key: JsonBytes): string =>
  `${bucketPath('kv', bucket)}/${encodeKeyForUrl(key)}`;

type Operation = Readonly<Record<string, unknown>>;

interface OperationResult {
  readonly found?: boolean;
  readonly value?: JsonBytes;
  readonly version?: string;
}

async function runOperation(bucket: BucketOverview, operation: Operation): Promise<OperationResult> {
  const { results } = await postJson<{ readonly results: readonly OperationResult[] }>(
    bucketPath('kv', bucket),
    [operation],
  );
  return results[0] ?? {};
}

/** Resolves to undefined when the key does not exist. `expectedBytes` is its size as far as that is known. */
export async function readKey(
  bucket: BucketOverview,
  key: JsonBytes,
  signal: AbortSignal,
  { isWhole = false, expectedBytes = 0 } = {},
): Promise<FetchedValue | undefined> {
  if (isDotSegment(key)) {
    // This key is read with a JSON operation, which cannot be cancelled after the first bytes, so a long value is not fetched at
    // all. An eventual bucket tells a version only with the value.
    if (!isWhole && expectedBytes > LONG_VALUE_BYTES && bucket.linearizable) {
      const path = bucketPath('commands', bucket);
      const { reply } = await postJson<{ readonly reply: number }>(path, ['QUOIN.VERSION', key], signal);
      const version = String(reply);
      if (version === '0') return undefined;
      return { sizeBytes: expectedBytes, bytes: undefined, version, expiresAtMs: undefined };
    }
    const { found, value = '', version = '' } = await runOperation(bucket, { op: 'get', key });
    if (found !== true) return undefined;
    const bytes = jsonToBytes(value);
    const common = { sizeBytes: bytes.length, version, expiresAtMs: undefined };
    return isWhole || bytes.length <= LONG_VALUE_BYTES
      ? { ...common, bytes }
      : { ...common, bytes: undefined, start: bytes.slice(0, PREVIEW_BYTES) };
  }
  try {
    const response = await fetchFromNode(toKeyPath(bucket, key), { signal });
    const { headers } = response;
    // The absolute expiry is on the node's clock, which may differ from the browser's.
    const ttlSeconds = headers.get('quoin-ttl');
    const common = {
      version: (headers.get('etag') ?? '').replace(/^W\/|"/g, ''),
      expiresAtMs: ttlSeconds === null ? undefined : Date.now() + 1000 * Number(ttlSeconds),
    };
    const announcedBytes = Number(headers.get('content-length') ?? 0);
    if (!isWhole && announcedBytes > LONG_VALUE_BYTES) {
      const reader = response.body?.getReader();
      const start = (await reader?.read())?.value?.slice(0, PREVIEW_BYTES) ?? new Uint8Array();
      await reader?.cancel();
      return { ...common, sizeBytes: announcedBytes, bytes: undefined, start };
    }
    const bytes = new Uint8Array(await response.arrayBuffer());
    return { ...common, sizeBytes: bytes.length, bytes };
  } catch (error) {
    if (hasStatus(error, 404)) return undefined;
    throw error;
  }
}

/**
 * `known` is the value that the user has seen, or undefined if the key did not exist. In a linearizable bucket the write fails if
 * the key has changed since. `ttl` is a duration such as `30m`, `0` for no TTL, or undefined for the bucket's default.
 */
export async function writeKey(
  bucket: BucketOverview,
  key: JsonBytes,
  bytes: Uint8Array<ArrayBuffer>,
  known: FetchedValue | undefined,
  ttl: string | undefined,
): Promise<void> {
  if (isDotSegment(key)) {
    const condition = known === undefined ? { ifAbsent: true } : { ifVersion: known.version };
    await runOperation(bucket, {
      ...{ op: 'put', key, value: toJsonBytes(bytes) },
      ...(ttl === undefined ? {} : { ttl: ttl === '0' ? '0ms' : ttl }),
      ...(bucket.linearizable ? condition : {}),
    });
    return;
  }
  const headers = known === undefined ? { 'if-none-match': '*' } : { 'if-match': `"${known.version}"` };
  const query = ttl === undefined ? '' : `?ttl=${encodeURIComponent(ttl)}`;
  await fetchFromNode(`${toKeyPath(bucket, key)}${query}`, {
    method: 'PUT',
    body: bytes,
    headers: bucket.linearizable ? headers : {},
  });
}

/** In a linearizable bucket, an operation with this condition fails when the key has changed. */
function toCondition(bucket: BucketOverview, version: string): Operation {
  // The collection was already gone when its page was read.
  if (version === '0') throw new ConflictError();
  return bucket.linearizable ? { ifVersion: version } : {};
}

export async function deleteRemoteKey(
  bucket: BucketOverview,
  key: JsonBytes,
  version: string,
): Promise<void> {
  await runOperation(bucket, { op: 'delete', key, ...toCondition(bucket, version) });
}

/** `ttl` is a duration such as `30m`, or `0` for none. */
export async function expireKey(
  bucket: BucketOverview,
  key: JsonBytes,
  version: string,
  ttl: string,
): Promise<void> {
  await runOperation(bucket, {
    op: 'touch',
    key,
    ttl: ttl === '0' ? '0ms' : ttl,
    ...toCondition(bucket, version),
  });
}
