import { expect, test } from 'vitest';
import { WaitingClients } from '../../../src/api/resp/waiting-clients.js';
import { freePorts } from '../../../src/embed/ports.js';
import { RespSocket } from '../../support/resp-socket.js';
import { openServer, until } from './test-server.js';

test('clients that come while a node loads are answered once it serves', async () => {
  const [port = 0] = await freePorts(1);
  const address = `127.0.0.1:${port}`;
  const waiting = await WaitingClients.at(address, 10);
  const early = await RespSocket.connect(address);
  const answer = early.command('PING');
  await until(() => waiting.count === 1, 'the connection to be accepted');
  const sockets = waiting.take();
  const { running } = await openServer({ address });
  for (const socket of sockets) running.admit(socket);
  expect(await answer).toBe('PONG');
  early.close();
});

test('waiting clients are disconnected if the node cannot start', async () => {
  const [port = 0] = await freePorts(1);
  const waiting = await WaitingClients.at(`127.0.0.1:${port}`, 10);
  const early = await RespSocket.connect(`127.0.0.1:${port}`);
  await until(() => waiting.count === 1, 'the connection to be accepted');
  waiting.refuse();
  await early.untilClosed();
});
