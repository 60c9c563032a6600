/** The current view is stored in the URL fragment, so that links, reloads and the back button work: `#/keys/default?prefix=user:`. */
import { signal } from '@preact/signals';
import { firstBucket } from './rights.js';

export const VIEWS = [
  'overview',
  'nodes',
  'buckets',
  'keys',
  'tables',
  'queues',
  'console',
  'slowlog',
] as const;

export type ViewName = (typeof VIEWS)[number];

/** The prefix and the key are escaped as by `visibleKey`. */
export interface KeySelection {
  readonly prefix: string;
  /** The key that is open. */
  readonly key: string | undefined;
}

export interface PageRoute extends KeySelection {
  readonly view: ViewName;
  /** The bucket of the keys, tables or queues, or of the console. */
  readonly bucket: string | undefined;
  /** The table or queue that is open, and the index by which rows are shown. */
  readonly name: string | undefined;
  readonly index: string | undefined;
  /** The search among the rows, as the user has typed it. */
  readonly equal: string;
  readonly from: string;
  readonly isReverse: boolean;
}

function parseRoute(fragment: string): PageRoute {
  const [path = '', ...query] = fragment.split('?');
  const [, name = '', bucket] = path.split('/');
  const view = VIEWS.find((known) => known === name) ?? 'overview';
  const parameters = new URLSearchParams(query.join('?'));
  let decoded = bucket;
  try {
    decoded = bucket === undefined ? undefined : decodeURIComponent(bucket);
  } catch {
    // The user typed a malformed URL. The undecoded name then matches no bucket.
  }
  return {
    view,
    bucket: decoded,
    name: parameters.get('name') ?? undefined,
    index: parameters.get('index') ?? undefined,
    equal: parameters.get('equal') ?? '',
    from: parameters.get('from') ?? '',
    isReverse: parameters.has('reverse'),
    prefix: parameters.get('prefix') ?? '',
    key: parameters.get('key') ?? undefined,
  };
}

export const route = signal(parseRoute(location.hash));

addEventListener('hashchange', () => {
  route.value = parseRoute(location.hash);
});

export function linkTo(view: ViewName, bucket?: string, parameters: Record<string, string> = {}): string {
  const query = new URLSearchParams(parameters).toString();
  return `#/${view}${bucket === undefined ? '' : `/${encodeURIComponent(bucket)}`}${query === '' ? '' : `?${query}`}`;
}

/** Unlike an assignment to `location.hash`, this changes the route at once. */
export function navigate(link: string): void {
  if (link !== location.hash) history.pushState(null, '', link);
  route.value = parseRoute(link);
}

/** Changes the prefix or the open key. With `replace`, as for each typed letter, the browser's history gets no new entry. */
export function updateSelection(change: Partial<KeySelection>, history: 'push' | 'replace' = 'push'): void {
  const next = { ...route.value, ...change };
  const { bucket = firstBucket.value, prefix, key } = next;
  const link = linkTo('keys', bucket, {
    ...(prefix !== '' && { prefix }),
    ...(key !== undefined && { key }),
  });
  route.value = { ...next, bucket };
  window.history[`${history}State`](null, '', link);
}
