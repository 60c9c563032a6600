/** The load of the part `soak`. Rows, jobs, keys and connections come and go all the time, while the live data keeps its size. */
import * as z from 'zod';
import { type ConnectOptions, connect } from '../../src/client/index.js';

export const SESSION_TTL_SECONDS = 10;
export const STREAM_ENTRIES = 10_000;
export const SOAK_CUSTOMERS = 10_000;
/** One of this many operations uses a new client. */
export const OPERATIONS_PER_CONNECTION = 1000;
const REGIONS = 100;
const PAGE_ROWS = 20;
const CONCURRENT_JOBS = 50;
const VALUE = 'v'.repeat(200);

const Customer = z.object({ id: z.int(), region: z.int(), shipped: z.int() });
const Order = z.object({ id: z.int(), customer: z.int(), note: z.string() });

export interface OrderAudit {
  readonly acknowledged: number;
  /** The sums, over all customers, of the shipments that are missing and of those that are too many. */
  readonly lost: number;
  readonly repeated: number;
}

/** `onError` receives the failures of the worker and of the watcher. */
export async function startSoakWorkload(options: ConnectOptions, onError: (error: unknown) => void) {
  const client = connect(options);
  const bucket = client.bucket();
  const customers = bucket.table('customers', Customer, { key: ['id'], indexes: { byRegion: ['region'] } });
  const orders = bucket.table('orders', Order, { key: ['id'], indexes: { byCustomer: ['customer'] } });
  const shipments = bucket.queue('shipments', Order);
  const placed = Array.from({ length: SOAK_CUSTOMERS }, () => ({ sent: 0, acknowledged: 0 }));
  await customers.setMany(placed.map((_, id) => ({ id, region: id % REGIONS, shipped: 0 })));

  const worker = shipments.work(
    (job) =>
      job.complete(async (tx) => {
        await tx.table(orders).delete(job.value.id);
        await tx.table(customers).update(job.value.customer, (row) => ({ ...row, shipped: row.shipped + 1 }));
      }),
    { concurrency: CONCURRENT_JOBS, onError },
  );
  let events = 0;
  const watch = async (): Promise<void> => {
    for await (const _change of bucket.watch({ prefix: 'session:1:' })) events++;
  };
  watch().catch(onError);

  const placeOrder = async (id: number): Promise<void> => {
    const order = { id, customer: id % SOAK_CUSTOMERS, note: VALUE };
    placed[order.customer]!.sent++;
    await bucket.transaction(async (tx) => {
      await tx.table(orders).insert(order);
      await tx.queue(shipments).add(order);
    });
    placed[order.customer]!.acknowledged++;
  };
  const readPage = async (number: number): Promise<void> => {
    let rows = 0;
    for await (const _row of customers
      .index('byRegion')
      .entries({ prefix: [number % REGIONS], limit: PAGE_ROWS }))
      rows++;
    if (rows !== PAGE_ROWS) throw new Error(`a page has ${rows} rows`);
  };
  const useSession = async (number: number): Promise<void> => {
    const key = `session:${number % 10}:${number}`;
    await bucket.set(key, VALUE, { ttlMs: SESSION_TTL_SECONDS * 1000 });
    if ((await bucket.getText(key)) !== VALUE) throw new Error(`${key} is missing`);
  };
  const addEvent = (writer = client) =>
    writer.bucket().stream('events').add({ data: VALUE }, { maxLength: STREAM_ENTRIES });
  const kinds = [placeOrder, readPage, useSession, () => addEvent()];
  let operations = 0;

  return {
    async runOperation(): Promise<void> {
      const number = ++operations;
      if (number % OPERATIONS_PER_CONNECTION === 0) {
        const own = connect(options);
        await addEvent(own).finally(() => own.close());
      } else await kinds[number % kinds.length]!(Math.floor(number / kinds.length));
    },
    countEvents: (): number => events,
    async countJobs(): Promise<number> {
      const { ready, running, delayed, dead } = await shipments.counts();
      return ready + running + delayed + dead;
    },
    /** An order whose call has failed may have been shipped or not. */
    async audit(): Promise<OrderAudit> {
      const audit = { acknowledged: 0, lost: 0, repeated: 0 };
      for (const [id, { sent, acknowledged }] of placed.entries()) {
        const shipped = (await customers.get(id))?.shipped ?? 0;
        audit.acknowledged += acknowledged;
        audit.lost += Math.max(0, acknowledged - shipped);
        audit.repeated += Math.max(0, shipped - sent);
      }
      return audit;
    },
    stop: (): Promise<void> => worker.stop().finally(() => client.close()),
  };
}

export type SoakWorkload = Awaited<ReturnType<typeof startSoakWorkload>>;
