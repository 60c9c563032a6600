/** Nodes fall silent, and all traffic between them and from Redis and gRPC clients passes faulty proxies, while all workloads run. */
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { connect } from 'node:tls';
import { afterAll, describe, expect, test } from 'vitest';
import { splitAddress } from '../../../src/base/network/address.js';
import { FaultProxy } from '../../../src/cli/faults/fault-proxy.js';
import type { Faults } from '../../../src/cli/faults/faults.js';
import { campaignSuite } from '../../support/campaign-test.js';
import { Drill } from '../../support/drills/drill.js';
import { variants } from '../../support/effort.js';
import { type Fleet, portOf } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

const HOST_BEHIND_PROXIES = '127.0.0.2';

/** Sends all of a request except its last line. The returned function sends that, and resolves with the response. */
async function prepareHttpRead(fleet: Fleet, id: string, key: string): Promise<() => Promise<string>> {
  const { username, password, tls } = fleet.login!;
  const socket = connect({ ...splitAddress(fleet.node(id).http), ...tls });
  await once(socket, 'secureConnect');
  socket.write(`GET /v1/kv/default/${key} HTTP/1.0\r\nAuthorization: Bearer ${username}.${password}\r\n`);
  const response = text(socket).catch(String);
  return () => {
    socket.write('\r\n');
    return response;
  };
}

/** A leader that is paused for longer than an election still believes that it leads when it resumes. */
async function pauseLeader(drill: Drill): Promise<void> {
  const { leader, followers } = await drill.findLeader();
  await drill.run({ nodes: [leader] }, async () => {
    const throughFollower = drill.openBucket('default', [followers[0]!]);
    await throughFollower.set('probe', 'before');
    const toLeader = await drill.connect(leader);
    const readOverHttp = await prepareHttpRead(drill.fleet, leader, 'probe');
    await drill.hurry();
    await drill.fleet.process(leader).pause();
    let reads: Promise<unknown[]>;
    try {
      // The follower forwards this write to the paused leader first.
      await throughFollower.set('probe', 'after');
      await drill.untilAllWork();
      // These wait in the sockets of the paused process. It may reject them or close a connection, if it finds no leader in time.
      reads = Promise.all([readOverHttp(), toLeader.call('GET', 'probe').catch(String)]);
    } finally {
      drill.fleet.process(leader).signal('SIGCONT');
    }
    expect(await reads).toEqual([
      expect.stringMatching(/^\S+ (200 .*after$|50[34] )/s),
      expect.stringMatching(/^after$|Connection is closed|CLUSTERDOWN|TRYAGAIN/),
    ]);
  });
}

describe('with reads through a read index', () => {
  const proxies: { readonly id: string; readonly proxy: FaultProxy }[] = [];
  afterAll(() => Promise.all(proxies.map(({ proxy }) => proxy.close())));
  const drill = new Drill({
    buckets: variants(['default', 'raft']),
    settings: (node) =>
      (['resp', 'grpc'] as const).map(
        (server) => `listen.${server}=${HOST_BEHIND_PROXIES}:${portOf(node[server])}`,
      ),
    async prepare({ nodes }) {
      for (const { id, resp, grpc } of nodes)
        for (const listen of [splitAddress(resp), splitAddress(grpc)])
          proxies.push({
            id,
            proxy: await FaultProxy.open({ listen, to: { ...listen, host: HOST_BEHIND_PROXIES } }),
          });
    },
  });

  async function workBehind(faults: Faults, ...ids: readonly string[]): Promise<void> {
    await drill.hurry();
    for (const { id, proxy } of proxies) if (ids.includes(id)) proxy.faults = faults;
    await drill.untilAllWork().finally(() => {
      for (const { proxy } of proxies) proxy.faults = {};
    });
  }

  test('the others serve while a leader is paused, and it serves no stale read afterwards', () =>
    pauseLeader(drill));

  test('no write is lost under network latency, fragmentation, stalls, throttling or resets', () =>
    drill.run({ nodes: 'all', groups: 'all' }, async () => {
      await workBehind({ latencyMs: 10, jitterMs: 10, sliceBytes: 100 }, ...drill.ids);
      await workBehind({ timeoutMs: 0 }, 'n1');
      await workBehind({ bytesPerSecond: 200_000 }, ...drill.ids);
      await workBehind({ resetAfterMs: 50 }, 'n2');
    }));
});

// `test/protocol/raft` and the simulator prove leases in virtual time.
campaignSuite('with reads under a lease', () => {
  const drill = new Drill({ buckets: ['default'], settings: () => ['cluster.leaseReads=true'] });

  test('the others serve while a leader is paused, and it serves no stale read afterwards', () =>
    pauseLeader(drill));
});
