/** Says what is wrong with a queue, and what to do about it. */
import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { formatAge } from '../../api/status/figures.js';
import type { QueueProblem } from '../../client/inspection/queue-health.js';
import type { InspectedQueue } from '../../client/inspection/queues.js';
import { Notice } from '../parts/notice.js';
import { formatAmount } from './parts.js';

/** The number of parts of the page that show a queue's problem. The page's verdict is not "Healthy" beside them. */
export const shownQueueProblems = signal(0);

const DESCRIPTIONS: Readonly<Record<QueueProblem, (queue: InspectedQueue) => readonly [string, string]>> = {
  stalled: ({ oldestDueMs }) => [
    `A job has been due for ${formatAge(oldestDueMs)}, and none is being worked on.`,
    'Check that the application runs a worker for this queue and bucket.',
  ],
  'expired leases': ({ expiredLeases }) => [
    `The lease of ${formatAmount(expiredLeases, 'running job')} has expired.`,
    'Their worker has crashed, or is blocked or cut off. Another worker with a free slot takes them over.',
  ],
  backlog: ({ oldestDueMs }) => [
    `A job has been due for ${formatAge(oldestDueMs)}.`,
    'The workers are too few, or their handlers hang: raise concurrency, or set timeoutMs.',
  ],
  'refused jobs': ({ refused }) => [
    `No worker accepts ${formatAmount(refused, 'job')}.`,
    'Start a worker whose schema accepts them, or delete them.',
  ],
  'dead jobs': ({ dead, blocked }) => [
    `The queue has ${formatAmount(dead, 'dead job')}.`,
    `${blocked > 0 ? 'A dead job holds back the blocked ones of its key. ' : ''}Remove the cause, then retry.`,
  ],
};

export function useQueueProblem(isShown: boolean): void {
  useEffect(() => {
    const count = Number(isShown);
    shownQueueProblems.value += count;
    return () => {
      shownQueueProblems.value -= count;
    };
  }, [isShown]);
}

export function QueueProblems({ queue }: { readonly queue: InspectedQueue }) {
  useQueueProblem(queue.problems.length > 0);
  if (queue.problems.length === 0) return null;
  return (
    <Notice kind="warning" title="This queue needs attention">
      <ul class="troubles">
        {queue.problems.map((problem) => {
          const [text, advice] = DESCRIPTIONS[problem](queue);
          return (
            <li key={problem}>
              <strong>{text}</strong>
              <p>{advice}</p>
            </li>
          );
        })}
      </ul>
    </Notice>
  );
}
