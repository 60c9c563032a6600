/** SHUTDOWN, typed by a client. The restart drill proves that the other nodes serve while one stops. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { portOf, withFleet } from '../../support/processes/fleet.js';
import { connectRealClient, type RealClient } from '../../support/processes/real-clients.js';

const BUCKETS = [
  { name: 'default', replication: 'raft', engine: 'lmdb' },
  { name: 'large', replication: 'raft', engine: 'rocksdb', keys: 'spread' },
  { name: 'sessions', replication: 'quorum', engine: 'memory' },
];
const KEYS = Array.from({ length: 200 }, (_, number) => `key ${number}`);

test('SHUTDOWN closes its connection only when the directory is free, and loses no acknowledged write', () =>
  withFleet({ nodes: 1, sections: { buckets: BUCKETS } }, async (fleet) => {
    const { resp, dataDirectory } = fleet.node('n1');
    const connect = async (bucket: string): Promise<RealClient> => {
      const client = await connectRealClient('ioredis', portOf(resp));
      onTestFinished(() => client.close());
      await client.call('SELECT', bucket);
      return client;
    };
    const operator = await connect('default');
    await expect(operator.call('SHUTDOWN', 'LATER')).rejects.toThrow('syntax error');
    await expect(operator.call('SHUTDOWN', 'ABORT')).rejects.toThrow('No shutdown in progress');
    for (const { name } of BUCKETS) {
      const client = await connect(name);
      await Promise.all(KEYS.map((key) => client.call('SET', key, key)));
    }
    // As in Redis there is no reply: the connection closes.
    await expect(operator.call('SHUTDOWN', 'NOSAVE')).rejects.toThrow();
    expect(existsSync(join(dataDirectory, 'LOCK'))).toBe(false);
    expect(await fleet.process('n1').end()).toEqual({ code: 0, signal: null });

    fleet.startNode('n1');
    await fleet.untilReady();
    for (const { name } of BUCKETS) expect(await (await connect(name)).call('MGET', ...KEYS)).toEqual(KEYS);
  }));
