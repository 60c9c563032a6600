/** What other views say of tables and queues: the overview of troubled queues, and the key editor of the keys that they own. */
import { useMemo } from 'preact/hooks';
import { TroubledQueueFinder } from '../../client/inspection/queues.js';
import { shorten } from '../bytes.js';
import type { OpenedKey } from '../opened-key.js';
import { Checkbox } from '../parts/controls.js';
import { Notice } from '../parts/notice.js';
import { useLoaded } from '../polling.js';
import { linkTo } from '../route.js';
import { openPageBucket } from './page-client.js';
import { formatAmount, OVERVIEW_POLL_MS } from './parts.js';
import { useQueueProblem } from './queue-problems.js';

const RISKS = {
  table:
    'A change here bypasses its schema and its indexes: rows can drop out of an index, and unique values can repeat.',
  queue: 'A change here bypasses its other keys: jobs can be lost, get stuck or run again.',
};

/** A bucket that does not respond gets no notice, since the cluster's verdict reports it. */
export function QueueNotices({ bucket }: { readonly bucket: string }) {
  const finder = useMemo(() => new TroubledQueueFinder(), []);
  const { items = [], next } =
    useLoaded(() => finder.find(openPageBucket(bucket)), [], OVERVIEW_POLL_MS).value ?? {};
  useQueueProblem(items.length > 0);
  if (items.length === 0)
    return next === undefined ? null : (
      <p class="muted facts">
        Bucket {bucket} has too many <a href={linkTo('queues', bucket)}>queues</a> to check them all here.
      </p>
    );
  const withDeadJobs = items.filter(({ dead }) => dead > 0);
  const total = withDeadJobs.reduce((sum, { dead }) => sum + dead, 0);
  const stuck = items.filter(({ problems }) => problems.some((problem) => problem !== 'dead jobs'));
  return (
    <>
      {stuck.length > 0 && (
        <Notice kind="warning" title={`Jobs do not advance in bucket ${bucket}`}>
          <p class="links">
            {stuck.map(({ name, problems }) => (
              <a key={name} href={linkTo('queues', bucket, { name })}>
                {name} ({problems.join(', ')})
              </a>
            ))}
          </p>
        </Notice>
      )}
      {total > 0 && (
        <Notice
          kind="warning"
          title={`${next === undefined ? '' : 'At least '}${formatAmount(total, 'dead job')} in bucket ${bucket}`}
        >
          <p class="links">
            See the errors, and retry:{' '}
            {withDeadJobs.map(({ name, dead }) => (
              <a key={name} href={linkTo('queues', bucket, { name })}>
                {name} ({dead.toLocaleString('en')})
              </a>
            ))}
          </p>
        </Notice>
      )}
    </>
  );
}

export function OwnedKeyNotice({ opened }: { readonly opened: OpenedKey }) {
  if (opened.structure === undefined) return null;
  const { kind, name, tuple } = opened.structure;
  return (
    <Notice kind="warning" title={`This key belongs to ${kind} ${name}`}>
      <p>
        {RISKS[kind]} <a href={linkTo(`${kind}s`, opened.bucket.name, { name })}>Open the {kind}</a>
      </p>
      {tuple !== undefined && <p class="muted">Stored as {shorten(opened.title, 2000)}</p>}
      <p>
        <Checkbox label="Change it anyway" isChecked={opened.isChangeConfirmed} />
      </p>
    </Notice>
  );
}
