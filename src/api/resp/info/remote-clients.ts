/**
 * Fetches the named connections of the other nodes for CLIENT LIST, because job queues find their workers by name in that list.
 *
 * Invariant: their lines have `id=0`. Ids are local to a node, so CLIENT KILL with the real one would close another connection.
 */
import { asList, asObject } from '../../../base/encoding/json-values.js';
import { LIMITS } from '../../../base/limits.js';
import type { NodeServer } from '../../../node/types.js';
import type { ClientSession } from '../session/session.js';
import { describeClient, getClientType } from './client-list.js';

const REQUEST = JSON.stringify({ about: 'clients' });

interface RemoteClient {
  readonly type: string;
  readonly line: string;
}

function writeReport(nodeId: string, sessions: Iterable<ClientSession>): string {
  const clients: RemoteClient[] = [];
  let leftBytes: number = LIMITS.maxClientReportBytes;
  for (const client of sessions) {
    if (client.name === '') continue;
    const line = `${describeClient(client, 0)} node=${nodeId}`;
    if (line.length > leftBytes) continue;
    leftBytes -= line.length;
    clients.push({ type: getClientType(client), line });
  }
  return JSON.stringify({ clients });
}

export class RemoteClients {
  readonly #node: NodeServer;
  /** Concurrent calls share one query: a dashboard makes one for each of its queues. */
  #query: Promise<RemoteClient[]> | undefined;

  constructor(node: NodeServer, sessions: ReadonlyMap<number, ClientSession>) {
    this.#node = node;
    node.status.reports.writers.set(REQUEST, () => writeReport(node.id, sessions.values()));
  }

  /** Resolves to the lines of the nodes that respond in time, for connections of one type or of all. */
  async list(type: string | undefined): Promise<string[]> {
    const { status } = this.#node;
    if (status.state().phase !== 'serving') return [];
    this.#query ??= this.#fetch().finally(() => {
      this.#query = undefined;
    });
    return (await this.#query)
      .filter((client) => type === undefined || client.type === type)
      .map(({ line }) => line);
  }

  async #fetch(): Promise<RemoteClient[]> {
    const reports = await this.#node.status.reports.queryAll(REQUEST);
    return [...reports.values()]
      .flatMap((report) => asList(asObject(JSON.parse(report) as unknown).clients).map(asObject))
      .map(({ type, line }) => ({ type: String(type), line: String(line) }));
  }
}
