/** The connections of `quoin import` and `quoin export` probe for databases that a Quoin cluster may lack. */
import { expect, test } from 'vitest';
import { splitAddress } from '../../../src/base/network/address.js';
import { withConnections } from '../../../src/cli/redis/connection.js';
import { openServer } from '../../api/resp/test-server.js';

test('a connection selects its database again after a refused SELECT', async () => {
  const { address } = await openServer();
  const seeds = [{ ...splitAddress(address), username: '', password: '' }];
  await withConnections(60_000, async (connections) => {
    const connection = connections.open({ seeds, isQuoin: true });
    await connection.call('0', 'SET', 'a', '1');
    await expect(connection.send('7', [])).rejects.toMatchObject({ code: 'UNKNOWN_BUCKET' });
    expect(await connection.call('0', 'EXISTS', 'a')).toBe(1);
  });
});
