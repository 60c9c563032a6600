/** The first tables and queues of all buckets, for the overview of a directory. */
import { useLoaded } from '../polling.js';
import { linkTo } from '../route.js';
import { openPageBucket } from './page-client.js';
import { type Listing, LoadState, type Named, type NameRow, NameTable, OVERVIEW_POLL_MS } from './parts.js';
import { QUEUE_LISTING } from './queues.js';
import { TABLE_LISTING } from './tables.js';

const MAX_ROWS = 10;

interface BucketsProps {
  /** The buckets that can hold tables and queues. */
  readonly buckets: readonly string[];
}

interface FirstRows<Item> {
  readonly rows: readonly NameRow<Item>[];
  /** The first bucket that has more than the rows show. */
  readonly continuedIn?: string;
}

async function listFirstRows<Item>(
  { list }: Listing<Item>,
  buckets: readonly string[],
): Promise<FirstRows<Item>> {
  const rows: NameRow<Item>[] = [];
  for (const bucket of buckets) {
    const { items, next } = await list(openPageBucket(bucket), undefined);
    rows.push(...items.map((item) => ({ bucket, item })));
    if (rows.length > MAX_ROWS || next !== undefined)
      return { rows: rows.slice(0, MAX_ROWS), continuedIn: bucket };
  }
  return { rows };
}

function Summary<Item extends Named>({ buckets, ...listing }: Listing<Item> & BucketsProps) {
  const { kind, title } = listing;
  const loaded = useLoaded(() => listFirstRows(listing, buckets), buckets, OVERVIEW_POLL_MS);
  const { rows = [], continuedIn } = loaded.value ?? {};
  return (
    <section class="card stack" aria-label={title}>
      <h2>{title}</h2>
      <LoadState {...loaded} />
      <NameTable {...listing} rows={rows} showsBuckets={rows.some(({ bucket }) => bucket !== 'default')} />
      {continuedIn !== undefined ? (
        <p class="facts">
          <a href={linkTo(`${kind}s`, continuedIn)}>More {kind}s</a>
        </p>
      ) : (
        loaded.value?.rows.length === 0 && <p class="muted">No {kind}s to show.</p>
      )}
    </section>
  );
}

export function StructureSummaries({ buckets }: BucketsProps) {
  return (
    <div class="summaries">
      <Summary {...TABLE_LISTING} buckets={buckets} />
      <Summary {...QUEUE_LISTING} buckets={buckets} />
    </div>
  );
}
