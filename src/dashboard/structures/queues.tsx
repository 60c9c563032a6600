/** The queues of a bucket with their counts, and the dead jobs of one. */
import { useSignal } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import {
  type InspectedJob,
  type InspectedQueue,
  inspectQueue,
  listQueues,
  readDeadJobPage,
} from '../../client/inspection/queues.js';
import { visibleValue } from '../bytes.js';
import { useLoaded } from '../polling.js';
import { JobRetries } from './job-retries.js';
import { openPageBucket } from './page-client.js';
import {
  CellText,
  DetailText,
  ExpandableRow,
  formatAmount,
  GRID_ROWS,
  type Listing,
  LoadState,
  PageButtons,
  type StructureProps,
  StructureView,
} from './parts.js';

const POLL_MS = 5000;
const STATES = [
  ['ready', 'Ready'],
  ['running', 'Running'],
  ['delayed', 'Delayed'],
  ['dead', 'Dead'],
] as const;
const COLUMNS = ['ID', 'Error', 'Attempts', 'Failed'];

interface DeadProps {
  readonly retries: JobRetries;
  readonly deadCount: number;
}

function RetryAll({ retries, deadCount }: DeadProps) {
  const { state, action } = retries;
  if (state.value === 'idle')
    return (
      <button
        type="button"
        disabled={action.isBusy.value || deadCount === 0}
        onClick={() => {
          state.value = 'confirming';
        }}
      >
        Retry all
      </button>
    );
  return (
    <>
      <button
        type="button"
        class="primary"
        disabled={action.isBusy.value}
        onClick={() => void retries.retryAll()}
      >
        Run {formatAmount(deadCount, 'job')} again
      </button>
      <button type="button" class="quiet" onClick={() => retries.stop()}>
        {state.value === 'running' ? 'Stop' : 'Cancel'}
      </button>
    </>
  );
}

function JobRow({ job, retries }: { readonly job: InspectedJob; readonly retries: JobRetries }) {
  const { id, error, details = error, attempts, failedAt, raw } = job;
  const fields = {
    ID: id,
    Failed: `${failedAt.toLocaleString()}, after ${formatAmount(attempts, 'attempt')}`,
    Error: details,
    Value: raw,
  };
  const renderDetails = () =>
    Object.entries(fields).map(([title, text]) => (
      <p key={title}>
        <span class="muted">{title}</span>
        <DetailText text={text} />
      </p>
    ));
  return (
    <ExpandableRow label={id} columnCount={COLUMNS.length + 1} renderDetails={renderDetails}>
      <td>
        <CellText text={error} />
      </td>
      <td class="number muted">{attempts}</td>
      <td class="number muted">{failedAt.toLocaleString()}</td>
      <td>
        <button
          type="button"
          class="retry"
          disabled={retries.action.isBusy.value}
          onClick={() => void retries.retry(id)}
        >
          Retry
        </button>
      </td>
    </ExpandableRow>
  );
}

/** The list is not polled: a row that moved under the pointer would make the user retry the wrong job. */
function DeadJobs({ bucket, name, retries, deadCount }: StructureProps & DeadProps) {
  const positions = useSignal<readonly string[]>([]);
  const after = positions.value.at(-1);
  const page = useLoaded(
    () => readDeadJobPage(openPageBucket(bucket), name, { after, limit: GRID_ROWS, reverse: true }),
    [after, retries.revision.value, deadCount === 0],
  );
  const jobs = page.value?.items;
  const { isFailure, text } = retries.action.outcome.value;
  return (
    <>
      <div class="actions options dead-head">
        <h3>Dead jobs, latest first</h3>
        <p role="status" class={isFailure ? 'failure' : 'good'}>
          {visibleValue(text)}
        </p>
        <button type="button" class="end" onClick={() => retries.revision.value++}>
          Refresh
        </button>
        <RetryAll retries={retries} deadCount={deadCount} />
      </div>
      <LoadState {...page} />
      {jobs?.length === 0 && <p class="empty">No dead jobs here.</p>}
      {jobs !== undefined && jobs.length > 0 && (
        <div key={after} class="cells jobs">
          <table class="rows">
            <thead>
              <tr>
                {COLUMNS.map((column, at) => (
                  <th key={column} scope="col" class={at < 2 ? '' : 'number'}>
                    {column}
                  </th>
                ))}
                <th scope="col" aria-label="Action" />
              </tr>
            </thead>
            <tbody>
              {jobs.map((job) => (
                <JobRow key={job.id} job={job} retries={retries} />
              ))}
            </tbody>
          </table>
        </div>
      )}
      <PageButtons positions={positions} page={page} />
    </>
  );
}

function QueueDetails({ bucket, name }: StructureProps) {
  const retries = useMemo(() => new JobRetries({ bucket, name }), []);
  useEffect(() => () => retries.stop(), []);
  const queue = useLoaded(
    () => inspectQueue(openPageBucket(bucket), name),
    [retries.revision.value],
    POLL_MS,
  );
  const { value: counts } = queue;
  if (counts === undefined) return <LoadState {...queue} />;
  return (
    <>
      <LoadState {...queue} />
      <dl class="figures">
        {STATES.map(([state, title]) => (
          <div key={state}>
            <dt>{title}</dt>
            <dd class={state === 'dead' && counts.dead > 0 ? 'failure' : ''}>
              {counts[state].toLocaleString('en')}
            </dd>
          </div>
        ))}
      </dl>
      <DeadJobs {...{ bucket, name, retries }} deadCount={counts.dead} />
    </>
  );
}

function QueueCells({ item }: { readonly item: InspectedQueue }) {
  return (
    <>
      {STATES.map(([state]) => (
        <td key={state} class={state === 'dead' && item.dead > 0 ? 'failure' : ''}>
          {item[state].toLocaleString('en')}
        </td>
      ))}
    </>
  );
}

export const QUEUE_LISTING: Listing<InspectedQueue> = {
  kind: 'queue',
  title: 'Queues',
  columns: STATES.map(([, title]) => title),
  list: listQueues,
  Cells: QueueCells,
};

export function QueuesView() {
  return <StructureView {...QUEUE_LISTING} pollMs={POLL_MS} Details={QueueDetails} />;
}
