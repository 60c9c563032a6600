/** Collects the keyspace events of a state machine under test, as a subscriber of its bucket 0 gets them. */
import { toKeyEvents } from '../../src/server/channels/key-events.js';
import type { KeyChangeRecord } from '../../src/store/change.js';
import { keepLastPerKey } from '../../src/store/feed/change-history.js';
import type { TestMachine } from './test-machine.js';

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
