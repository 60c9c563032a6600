/** Collects the keyspace events of a state machine under test, as a subscriber of its bucket 0 gets them. */

import type { KeyChangeRecord } from '../../src/keyspace/change.js';
import { toKeyEvents } from '../../src/services/pubsub/key-events.js';
import { keepLastPerKey } from '../../src/store/feed/change-history.js';
import type { TestMachine } from './nodes/test-machine.js';

/** The result returns the events since its last call, each as `event key`. Call it after each command. */
export function collectEvents({ machine: { feed } }: TestMachine): () => string[] {
  const changes: KeyChangeRecord[] = [];
  feed.keep(0, 0);
  feed.note = (_bucketId, change) => void changes.push(change);
  return () =>
    keepLastPerKey(changes.splice(0)).flatMap((change) =>
      toKeyEvents(change).map(({ name }) => `${name} ${change.key.toString()}`),
    );
}
