/** Fails the server to which all clients are connected, and observes how they recover. */
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { ROOT } from '../../../bench/support/checkout.js';
import { waitFor } from '../../../bench/support/wait.js';
import { type ClientRecord, startApplications } from './applications.js';
import { APPLICATION_HOST, DEADLINE_MS, POLL_MS, SENTINEL_PORT, SERVERS, type Site } from './site.js';
import type { FailoverStore } from './stores.js';

/** `hung` is last, because a Redis Sentinel takes no part in failovers for 30 s after a pause. */
export const SERVER_FAULTS = ['killed', 'updated', 'unplugged', 'cut off', 'hung'] as const;
export type ServerFault = (typeof SERVER_FAULTS)[number];

/** A client has recovered after the jobs of this much time, which is long enough for a second interruption to show. */
const RECOVERED_MS = 1500;
const SETTLED_MS = 500;

const listOthers = (host: string): string[] => SERVERS.filter((other) => other !== host);

export class FailoverDrill {
  readonly #site: Site;
  readonly #store: FailoverStore;
  readonly #pauseMs: number;
  readonly #proxySocket: string | undefined;
  #clients: readonly ClientRecord[] = [];
  /** The jobs that were acknowledged while a server was away. Each has reversed the changes of the job before it. */
  readonly #jobsInFaults = new Map<string, number[]>();

  /** The clients pause for `pauseMs` after each job, which bounds the precision of their gaps. */
  constructor(site: Site, store: FailoverStore, pauseMs = 100) {
    this.#site = site;
    this.#store = store;
    this.#pauseMs = pauseMs;
    this.#proxySocket = store.routes.includes('HAProxy')
      ? join(site.directory.path, 'haproxy.sock')
      : undefined;
  }

  async start(): Promise<void> {
    const site = this.#site;
    for (const host of SERVERS) await this.#store.start(site, host);
    await this.#awaitReady();
    if (this.#proxySocket !== undefined) {
      const control = site.writeFile('control.cfg', [
        'global',
        `stats socket ${this.#proxySocket} level admin`,
      ]);
      await site.start(
        APPLICATION_HOST,
        'haproxy',
        '-f',
        join(ROOT, 'deploy/haproxy/haproxy.cfg'),
        '-f',
        control,
      );
    }
    const variables = (await this.#store.addUser?.(site)) ?? [];
    this.#clients = await startApplications(site, this.#store.routes, this.#pauseMs, variables);
    await this.#awaitClients((client) => client.countJobs(0) > 0, DEADLINE_MS);
  }

  /** Returns the longest gap of each client. It is infinite for one that has not moved to another server within the timeout. */
  async run(fault: ServerFault, timeoutMs = DEADLINE_MS): Promise<Map<string, number>> {
    const victim = await this.#gatherClients();
    const startedAtMs = Date.now();
    const jobsBefore = this.#clients.map(({ acknowledged }) => acknowledged.length);
    const repair = await this.#inject(fault, victim);
    const injectedAtMs = Date.now();
    const hasRecovered = (client: ClientRecord): boolean =>
      client.server !== victim && client.countJobs(injectedAtMs) >= RECOVERED_MS / this.#pauseMs;
    await this.#awaitClients(hasRecovered, timeoutMs);
    const gaps = new Map(
      this.#clients.map((client) => [
        client.name,
        hasRecovered(client) ? client.findLongestGapMs(startedAtMs) : Infinity,
      ]),
    );
    // An update hands over, and nothing is promised about the writes that a client gives up then.
    if (fault !== 'updated')
      for (const [index, { name, acknowledged }] of this.#clients.entries())
        this.#jobsInFaults.set(name, [
          ...(this.#jobsInFaults.get(name) ?? []),
          ...acknowledged.slice(jobsBefore[index]),
        ]);
    await repair();
    return gaps;
  }

  /** Returns the acknowledged jobs that are not in their list, or that no worker gets within the timeout. */
  async listLostJobs(timeoutMs = DEADLINE_MS): Promise<string[]> {
    const acknowledged = new Map(this.#clients.map((client) => [client, [...client.acknowledged]]));
    await this.#awaitClients(
      (client) => !client.hasWorker || acknowledged.get(client)!.every((job) => client.processed.has(job)),
      timeoutMs,
    );
    const lost: string[] = [];
    for (const [{ name, hasWorker, processed }, jobs] of acknowledged) {
      const kept = hasWorker
        ? processed
        : await waitFor(`the list ${name}`, DEADLINE_MS, () => this.#readList(name), POLL_MS);
      lost.push(...jobs.filter((job) => !kept.has(job)).map((job) => `${name} ${job}`));
    }
    return lost;
  }

  /** Returns the overwrites and deletes that a server has undone after its return. */
  async listUndoneChanges(): Promise<string[]> {
    const { dataPort } = this.#store;
    const master = await this.#awaitReady();
    // A server sends this write after those that it still had.
    for (const host of SERVERS) await this.#site.call(host, dataPort, 'SET barrier 1');
    const undone: string[] = [];
    for (const [name, jobs] of this.#jobsInFaults) {
      const fields = jobs.flatMap((job) =>
        ['deleted', 'overwritten', 'created'].map((kind) => `${kind}:${job - 1}`),
      );
      const lines = await this.#site.call(master, dataPort, `HGETALL ${name}:fields`);
      for (const field of fields) {
        const value = lines.includes(field) ? lines[lines.indexOf(field) + 1] : 'absent';
        if (value !== (field.startsWith('deleted') ? 'absent' : 'new'))
          undone.push(`${name} ${field} is ${value}`);
      }
    }
    return undone;
  }

  async #readList(name: string): Promise<Set<number> | undefined> {
    const master = await this.#findMaster();
    if (master === undefined) return undefined;
    return new Set((await this.#site.call(master, this.#store.dataPort, `LRANGE ${name} 0 -1`)).map(Number));
  }

  /** Returns the function that ends the fault. */
  async #inject(fault: ServerFault, host: string): Promise<() => Promise<void> | void> {
    const site = this.#site;
    switch (fault) {
      case 'killed':
        await site.stop(host, 'SIGKILL');
        return () => this.#store.start(site, host);
      case 'updated':
        await this.#store.handOver?.(site, host);
        await site.stop(host, 'SIGTERM');
        return () => this.#store.start(site, host);
      case 'unplugged':
        await site.dropPackets(host, [...listOthers(host), APPLICATION_HOST]);
        return () => site.heal();
      case 'cut off':
        await site.dropPackets(host, listOthers(host));
        return () => site.heal();
      case 'hung':
        site.signal(host, 'SIGSTOP');
        return () => site.signal(host, 'SIGCONT');
    }
  }

  /** Moves all clients to the master, and returns it. Clients stay with a former master for as long as it serves them. */
  #gatherClients(): Promise<string> {
    return waitFor('all clients use the master', DEADLINE_MS, async () => {
      const master = await this.#awaitReady();
      if (/^quoin,.*,DOWN/m.test(await this.#callProxy('show stat'))) return undefined;
      const others = listOthers(master);
      await this.#setProxyState(others, 'drain');
      for (const host of others) await this.#site.call(host, this.#store.dataPort, 'CLIENT KILL TYPE normal');
      const sinceMs = Date.now();
      const isSettled = (client: ClientRecord): boolean =>
        client.countJobs(sinceMs) >= SETTLED_MS / this.#pauseMs;
      await this.#awaitClients(isSettled, DEADLINE_MS);
      await this.#setProxyState(others, 'ready');
      const strays = this.#clients.filter((client) => client.server !== master || !isSettled(client));
      if (strays.length > 0)
        throw new Error([...strays.map(({ name }) => name), ...this.#site.listComplaints()].join('\n'));
      return (await this.#findMaster()) === master ? master : undefined;
    });
  }

  async #setProxyState(hosts: readonly string[], state: 'drain' | 'ready'): Promise<void> {
    await this.#callProxy(hosts.map((host) => `set server quoin/n${host.at(-1)} state ${state}`).join(';'));
  }

  async #callProxy(command: string): Promise<string> {
    if (this.#proxySocket === undefined) return '';
    const socket = connect(this.#proxySocket);
    socket.write(`${command}\n`);
    return text(socket);
  }

  /** Returns the master if all Sentinels agree on it. */
  async #findMaster(): Promise<string | undefined> {
    const replies = await Promise.all(
      SERVERS.map((host) =>
        this.#site.call(host, SENTINEL_PORT, 'SENTINEL get-master-addr-by-name mymaster'),
      ),
    );
    return SERVERS.find((host) => replies.every(([named]) => named === host));
  }

  #awaitReady(): Promise<string> {
    const poll = async (): Promise<string | undefined> => {
      const master = await this.#findMaster();
      if (master === undefined) return undefined;
      for (const host of SERVERS)
        if (!(await this.#store.isReady(this.#site, host, master))) return undefined;
      return master;
    };
    return waitFor(`${this.#store.name} is ready`, DEADLINE_MS, poll, POLL_MS);
  }

  /** Resolves after the timeout too, because the callers report which clients have missed the condition. */
  async #awaitClients(condition: (client: ClientRecord) => boolean, timeoutMs: number): Promise<void> {
    await Promise.allSettled([
      waitFor('clients', timeoutMs, () => this.#clients.every(condition) || undefined),
    ]);
  }
}
