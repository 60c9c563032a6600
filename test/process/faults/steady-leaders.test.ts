/**
 * An application that blocks its event loop beside embedded nodes changes no leadership. The election timeout outlasts the delays of
 * a busy machine, and the disturbance outlasts the timeout.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { cleanUp, connect, end, run, TIMEOUT_MS } from '../../support/processes/applications.js';
import { Fleet } from '../../support/processes/fleet.js';

const CLUSTER = { electionTimeout: '4s' };
/** Followers whose heartbeats were late wait for up to two election timeouts. */
const DISTURBANCE_MS = 9000;

afterEach(cleanUp);

describe('an application that blocks its own loop', () => {
  /** Starts a cluster, then blocks its loop whenever it is told to, and says when. It stays blocked until `releasePath` exists. */
  const writeApplication = (options: readonly object[], releasePath: string): string => `
    import { existsSync } from 'node:fs';
    import { startNode } from 'quoin';
    const nodes = await Promise.all(${JSON.stringify(options)}.map((one) => startNode(one)));
    console.log(JSON.stringify({ http: nodes.map((node) => node.addresses.http) }));
    process.stdin.on('data', async (word) => {
      if (String(word).trim() !== 'block') return Promise.all(nodes.map((node) => node.stop())).then(() => process.stdin.destroy());
      const until = Date.now() + ${DISTURBANCE_MS};
      process.stdout.write('blocked\\n');
      let turns = 0;
      while (Date.now() < until || !existsSync(${JSON.stringify(releasePath)})) turns++;
      await nodes[0].bucket().set('after', String(turns));
      process.stdout.write('unblocked\\n');
    });`;

  interface Status {
    readonly groups: readonly {
      readonly id: number;
      readonly leader: string | null;
      readonly members: readonly string[];
      readonly local: { readonly term: number; readonly role: string } | null;
    }[];
  }

  interface Leadership extends Status {
    readonly http: string;
    readonly elections: number;
  }

  /** Leader and term of every group as every node sees them, and how many elections each has won. */
  async function leadership(nodes: readonly string[]): Promise<Leadership[]> {
    return Promise.all(
      nodes.map(async (http) => {
        const cluster = (await (await fetch(`http://${http}/v1/cluster`)).json()) as Status;
        const { counters } = (await (await fetch(`http://${http}/v1/nodes`)).json()) as {
          readonly counters: { readonly elections: number };
        };
        const groups = cluster.groups.map(({ id, leader, members, local }) => ({
          id,
          leader,
          members,
          local: local && { term: local.term, role: local.role },
        }));
        return { http, groups, elections: counters.elections };
      }),
    );
  }

  /** Any member can win the first election. It hands over to the group's first member within seconds, and only then do terms rest. */
  async function settled(nodes: readonly string[]): Promise<Leadership[]> {
    return waitFor('the preferred leaders', TIMEOUT_MS, async () => {
      const views = await leadership(nodes);
      const groups = views.flatMap((view) => view.groups);
      return groups.every(({ leader, members }) => leader === members[0]) ? leadership(nodes) : undefined;
    });
  }

  test('moves no leadership, and the nodes answer others meanwhile', async () => {
    const fleet = await Fleet.prepare({ cluster: CLUSTER });
    onTestFinished(() => fleet.stop());
    const options = fleet.nodes.map(({ configuration: { node, listen, cluster } }) => ({
      node,
      listen,
      cluster,
    }));
    const releasePath = join(fleet.directory, 'release');
    const application = await run(writeApplication(options, releasePath));
    const line = await application.line((text) => text.startsWith('{'), TIMEOUT_MS);
    const { http } = JSON.parse(line) as { readonly http: readonly string[] };
    const before = await settled(http);

    let unblocked = false;
    application.onLine((text) => {
      if (text === 'unblocked') unblocked = true;
    });
    application.write('block\n');
    await application.line((text) => text === 'blocked', TIMEOUT_MS);
    const client = connect({ nodes: http.map((address) => `http://${address}`) });
    for (let count = 0; !unblocked; count++) {
      const bucket = client.bucket();
      await bucket.set(`meanwhile:${count}`, String(count));
      expect(await bucket.getText(`meanwhile:${count}`)).toBe(String(count));
      if (count === 10) writeFileSync(releasePath, '');
    }
    expect(await leadership(http)).toEqual(before);
    expect(Number(await client.bucket().getText('after'))).toBeGreaterThan(0);
    client.close();

    application.write('stop\n');
    expect(await end(application)).toBe(0);
  });
});
