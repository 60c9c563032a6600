/**
 * Kills a cluster while writes are in the logs of only some nodes. Paused nodes keep those writes from a commit.
 *
 * Each write appends to a new key where its bucket can, so a replay that repeats it gives another value.
 */
import { waitFor } from '../../../bench/support/wait.js';
import { computeSlot, SLOT_COUNT } from '../../../src/base/slots.js';
import { type GroupView, TIMEOUT_MS } from '../processes/fleet.js';
import { connectRedis } from './keys.js';
import { hasFeature, PENDING_BUCKET, type PendingWrite } from './recording.js';
import {
  findHolders,
  hasText,
  isEventual,
  listBucketNames,
  NODES,
  type StoredCluster,
} from './stored-cluster.js';

/** Whether a leader sends its entries unasked. A paused replica of a primary gets only the response to its last fetch. */
export const isPushed = (bucket: string): boolean => /^(default|raft|mencius)/.test(bucket);

type SentWrite = Omit<PendingWrite, 'holders' | 'isAcknowledged'> & { isAcknowledged: boolean };

export function findKey(prefix: string, accepts: (slot: number) => boolean): string {
  for (let number = 0; number < 10_000; number++) {
    const key = `${prefix}:${number}`;
    if (accepts(computeSlot(Buffer.from(key)))) return key;
  }
  throw new Error(`no key ${prefix}:* has a slot that fits`);
}

const findKeyInGroup = (name: string, { slots }: GroupView): string =>
  findKey(`pending:${name}`, (slot) => slots.some(({ from, to }) => from <= slot && slot <= to));

function waitForLog({ fleet }: StoredCluster, id: string, text: string): Promise<true> {
  const isLogged = () => hasText(fleet, id, 'log', text) || undefined;
  return waitFor(`the log of ${id} to have '${text}'`, TIMEOUT_MS, isLogged, 100);
}

/** Resolves when the node has logged the writes. */
async function send(
  cluster: StoredCluster,
  id: string,
  key: string,
  buckets: readonly string[],
): Promise<SentWrite[]> {
  const writes = buckets.map((bucket) => ({
    bucket,
    key,
    value: `pending in ${bucket} at ${id}.`,
    isAcknowledged: false,
  }));
  const { fleet } = cluster;
  const connections = await Promise.all(buckets.map((bucket) => connectRedis(fleet.node(id).resp, bucket)));
  // A leader proposes only a few batches ahead of its commits, so it must read all writes at once.
  await fleet.process(id).pause();
  for (const [index, write] of writes.entries())
    connections[index]!.call(isEventual(cluster, write.bucket) ? 'SET' : 'APPEND', key, write.value).then(
      () => Object.assign(write, { isAcknowledged: true }),
      // The kill ends the connection.
      () => undefined,
    );
  fleet.process(id).signal('SIGCONT');
  for (const { value } of writes) await waitForLog(cluster, id, value);
  return writes;
}

/** The roles of a managed cluster's nodes. The first leads group 0, and the first or the second leads `default`. */
export interface Roles {
  readonly first: string;
  readonly second: string;
  readonly third: string;
  /** The leader of `default` if its keys live together. */
  readonly defaultLeader: string | undefined;
  /** The groups with slots, before any has moved. */
  readonly groups: ReadonlyMap<string, GroupView>;
}

export async function assignRoles({ fleet }: StoredCluster, version: string): Promise<Roles> {
  await fleet.untilPreferredLeaders();
  const groups = await fleet.groups('n1');
  const findLeader = (group: number): string => groups.find(({ id }) => id === group)!.leader!;
  const defaultLeader = hasFeature(version, 'collections')
    ? findLeader(await fleet.findGroup(''))
    : undefined;
  const [first, second, third] = new Set([findLeader(0), defaultLeader ?? findLeader(0), ...NODES]);
  const byLeader = new Map(groups.filter(({ id }) => id > 0).map((group) => [group.leader!, group]));
  return { first: first!, second: second!, third: third!, defaultLeader, groups: byLeader };
}

/**
 * The writes at the first node reach the second one only after the first is paused: a majority has them, and no leader knows it.
 * The writes at the second node reach no other.
 */
async function sendToManaged(cluster: StoredCluster, roles: Roles): Promise<SentWrite[]> {
  const { fleet } = cluster;
  const { first, second, third, defaultLeader, groups } = roles;
  const sendToLeader = (id: string): Promise<SentWrite[]> => {
    const buckets = listBucketNames(cluster).filter(
      (name) => name !== 'default' || (defaultLeader ?? id) === id,
    );
    return send(cluster, id, findKeyInGroup(id, groups.get(id)!), buckets);
  };
  await Promise.all([second, third].map((id) => fleet.process(id).pause()));
  const creation = {
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ name: PENDING_BUCKET }),
  };
  fetch(`http://${fleet.node(first).http}/v1/buckets`, { method: 'POST', ...creation }).catch(
    () => undefined,
  );
  const shared = await sendToLeader(first);
  await waitForLog(cluster, first, PENDING_BUCKET);
  await fleet.process(first).pause();
  fleet.process(second).signal('SIGCONT');
  const logged = shared.filter(({ bucket }) => isPushed(bucket)).map(({ value }) => value);
  for (const text of [PENDING_BUCKET, ...logged]) await waitForLog(cluster, second, text);
  return [...shared, ...(await sendToLeader(second))];
}

/** The key stays at n1 through the migration: the lower half of the slots belongs to the first of two shards. */
async function sendToFirstNode(cluster: StoredCluster): Promise<SentWrite[]> {
  const { fleet, topology } = cluster;
  const own = (await fleet.groups('n1')).find(
    ({ members, slots }) => members.includes('n1') && slots.length > 0,
  );
  const key =
    topology === 'shards'
      ? findKey('pending:n1', (slot) => slot < SLOT_COUNT / 2)
      : findKeyInGroup('n1', own!);
  await Promise.all(['n2', 'n3'].map((id) => fleet.process(id).pause()));
  return await send(cluster, 'n1', key, listBucketNames(cluster));
}

export async function killDuringWrites(cluster: StoredCluster, roles?: Roles): Promise<PendingWrite[]> {
  const writes = await (roles === undefined ? sendToFirstNode(cluster) : sendToManaged(cluster, roles));
  await cluster.fleet.kill(...NODES);
  return writes.map((write) => ({ ...write, holders: findHolders(cluster.fleet, 'log', write.value) }));
}
