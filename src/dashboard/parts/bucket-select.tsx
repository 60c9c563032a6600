/** Chooses the bucket of a view. */
import type { ComponentChildren } from 'preact';
import type { BucketOverview } from '../../api/status/overview.js';
import { overview } from '../cluster.js';
import { firstBucket, mayReadBucket } from '../rights.js';
import { linkTo, route } from '../route.js';

/** `children` renders the view for the chosen bucket. */
export function BucketSelect({
  children,
}: {
  readonly children: (bucket: BucketOverview) => ComponentChildren;
}) {
  const buckets = overview.value?.buckets ?? [];
  const { view, bucket: name = firstBucket.value } = route.value;
  const bucket = buckets.find((one) => one.name === name);
  return (
    <>
      <div class="head">
        <label>
          Bucket{' '}
          <select
            value={name}
            onChange={({ currentTarget }) => {
              location.hash = linkTo(view, currentTarget.value);
            }}
          >
            {bucket === undefined && <option value={name}>{name}</option>}
            {buckets.map((one) => (
              <option
                key={one.name}
                value={one.name}
                disabled={view !== 'console' && !mayReadBucket(one.name)}
              >
                {one.name}
              </option>
            ))}
          </select>
        </label>
        {bucket !== undefined && (
          <span class="muted">
            {bucket.linearizable ? 'linearizable' : 'eventual'}, {bucket.replication}, {bucket.engine}
          </span>
        )}
      </div>
      {bucket === undefined ? <p class="card empty">There is no bucket with this name.</p> : children(bucket)}
    </>
  );
}
