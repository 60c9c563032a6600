/** What the tours of tables and queues share. */
import type { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { READ_TRAITS } from '../../../src/embed/packet.js';
import { WorkerTransport } from '../../../src/embed/worker-transport.js';
import { catchCode, type Tour } from './tour.js';

/** The replies of a node for buckets of other kinds. */
const BUCKET_TRAITS = { spread: [0, 0, 0], evicting: [1, 1, 0], expiring: [1, 0, 1000] } as const;

export async function expectUnsupported(
  tour: Tour,
  kinds: readonly (keyof typeof BUCKET_TRAITS)[],
  use: () => Promise<unknown>,
): Promise<void> {
  for (const kind of kinds) {
    tour.intercept = async (command, send) => (command === READ_TRAITS ? BUCKET_TRAITS[kind] : await send());
    tour.expect(`a bucket that is ${kind}`, await catchCode(use()), 'NOT_SUPPORTED');
  }
}

/** An embedded node has no users, so this checks what rights rest on: each key, range and lock that `use` names has the prefix. */
export async function expectOwnKeys(
  tour: Tour,
  prefix: string,
  use: (bucket: BucketHandle) => Promise<void>,
): Promise<void> {
  const keys = new Set<string>();
  class RecordingTransport extends WorkerTransport {
    override call: WorkerTransport['call'] = (name, key, ...rest) => {
      keys.add(Buffer.from(key).toString());
      return super.call(name, key, ...rest);
    };
    override runCommand: WorkerTransport['runCommand'] = (command, ...rest) => {
      keys.add(String(command.key));
      return super.runCommand(command, ...rest);
    };
    override commit: WorkerTransport['commit'] = (steps, ...rest) => {
      for (const { key } of steps) keys.add(String(key));
      return super.commit(steps, ...rest);
    };
    override listEntries: WorkerTransport['listEntries'] = (query, ...rest) => {
      keys.add(String(query.prefix.length > 0 ? query.prefix : query.from));
      return super.listEntries(query, ...rest);
    };
    override joinLockQueue: WorkerTransport['joinLockQueue'] = (name, ...rest) => {
      keys.add(String(name));
      return super.joinLockQueue(name, ...rest);
    };
  }
  await use(tour.openBucket(RecordingTransport));
  tour.expect('the calls name keys', keys.size > 0, true);
  tour.expect(
    `the keys outside ${prefix}*`,
    [...keys].filter((key) => !key.startsWith(prefix)),
    [],
  );
}
