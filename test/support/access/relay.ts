/**
 * A program that relays Unix sockets to TCP addresses. Unix sockets cross network namespaces, so a test can be a client on the
 * host where this runs. Its arguments are a directory and the addresses, after which the sockets are named.
 */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { splitAddress } from '../../../src/base/network/address.js';

const [directory = '', ...addresses] = process.argv.slice(2);
for (const address of addresses) {
  const server = createServer((client) => {
    const target = connect(splitAddress(address));
    client.on('error', () => target.destroy());
    target.on('error', () => client.destroy());
    client.pipe(target).pipe(client);
  });
  await once(server.listen(join(directory, address)), 'listening');
}
process.stdout.write('ready\n');
