/** Logins and rights over the Redis protocol. */

import { afterAll, describe, expect, it } from 'vitest';
import type { UserDescription } from '../../../src/access/user.js';
import { ConnectionLimiter } from '../../../src/api/connection-limiter.js';
import { LIMITS } from '../../../src/base/limits.js';
import { FakeNode } from '../../support/fakes/fake-node.js';
import { useLoopTime } from '../../support/fakes/loop-time.js';
import { RespError, type RespSocket } from '../../support/resp-socket.js';
import { ADMINISTRATOR, CLOSED_DEFAULT, useCheapHashes, userWith } from '../../support/users.js';
import { openServer, until } from './test-server.js';

afterAll(useCheapHashes());

const READER = userWith('reader', 'reads', '~app:* %R~shared:* +@read +@connection');

async function openProtected(...users: UserDescription[]) {
  const node = new FakeNode();
  node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT, READER, ...users];
  return openServer({}, node);
}

async function loggedIn(connect: () => Promise<RespSocket>, name: string, password: string) {
  const client = await connect();
  expect(await client.command('AUTH', name, password)).toBe('OK');
  return client;
}

const error = (text: string): RespError => new RespError(text);
const USERS_UNKNOWN = error(
  'LOADING this node does not know the users yet; its /readyz says what it waits for',
);
const WRONG = error('WRONGPASS invalid username-password pair or user is disabled.');

describe('logging in', () => {
  it('is needed before anything else, once the default user is closed', async () => {
    const { connect } = await openProtected();
    const client = await connect();
    expect(await client.command('GET', 'a')).toEqual(error('NOAUTH Authentication required.'));
    expect(await client.command('HELLO', '3')).toEqual(
      error(
        'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time',
      ),
    );
    expect(await client.command('AUTH', 'root of all')).toEqual(WRONG);
    expect(await client.command('AUTH', 'admin', 'wrong')).toEqual(WRONG);
    expect(await client.command('AUTH', 'nobody', 'root of all')).toEqual(WRONG);
    expect(await client.command('AUTH', 'admin', 'root of all')).toBe('OK');
    expect(await client.command('GET', 'a')).toBe(null);
    expect(await client.command('ACL', 'WHOAMI')).toBe('admin');
    expect(await client.command('RESET')).toBe('RESET');
    expect(await client.command('GET', 'a')).toEqual(error('NOAUTH Authentication required.'));
  });

  it('is needed on connections that came before the node knew its users', async () => {
    const node = new FakeNode();
    node.store.users = [ADMINISTRATOR, CLOSED_DEFAULT];
    node.phase = { phase: 'starting', reason: 'waiting for the other nodes' };
    const { connect } = await openServer({}, node);
    const [client, other] = [await connect(), await connect()];
    expect(await client.command('PING')).toBe('PONG');
    expect(await client.command('AUTH', 'admin', 'root of all')).toEqual(USERS_UNKNOWN);
    expect(await other.command('AUTH', 'default', 'anything')).toBe('OK');
    node.phase = { phase: 'serving', reason: '' };
    for (const early of [client, other])
      expect(await early.command('GET', 'a')).toEqual(error('NOAUTH Authentication required.'));
    expect(await client.command('AUTH', 'admin', 'root of all')).toBe('OK');
    expect(await client.command('GET', 'a')).toBe(null);
  });

  it('is not possible until the node knows its users, and only PING is served meanwhile', async () => {
    const node = new FakeNode();
    node.phase = { phase: 'starting', reason: 'waiting for the other nodes' };
    node.firstUsers = 'unknown';
    const { connect } = await openServer({}, node);
    const [client, other] = [await connect(), await connect()];
    expect(await client.command('PING')).toBe('PONG');
    for (const words of [
      ['CONFIG', 'SET', 'timeout', '1'],
      ['CLIENT', 'LIST'],
      ['SHUTDOWN'],
      ['INFO'],
      ['MULTI'],
      ['HELLO', '3'],
      ['AUTH', 'anything'],
      ['AUTH', 'admin', 'root of all'],
      ['DEL', ...Array.from({ length: LIMITS.maxUnauthenticatedArguments }, String)],
      ['SET', 'a', 'x'.repeat(LIMITS.maxUnauthenticatedBytes + 1)],
    ])
      expect(await client.command(...words), words[0]).toEqual(USERS_UNKNOWN);
    // The cluster turns out to have no users.
    node.phase = { phase: 'serving', reason: '' };
    expect(await other.command('CONFIG', 'SET', 'timeout', '0')).toBe('OK');
    expect(await client.command('GET', 'a')).toBe(null);
    expect(node.stopped).toBe(false);
  });

  it('applies to the later commands of the same pipeline', async () => {
    const { connect } = await openProtected();
    const client = await connect();
    client.send('AUTH', 'admin', 'root of all');
    client.send('SET', 'a', '1');
    client.send('GET', 'a');
    expect(await client.replies(3)).toEqual(['OK', 'OK', '1']);
  });

  it('comes with HELLO, whose answer is in the protocol that it asks for', async () => {
    const { connect } = await openProtected();
    const client = await connect();
    expect(await client.command('HELLO', '3', 'AUTH', 'admin', 'wrong')).toEqual(WRONG);
    client.send('HELLO', '3', 'AUTH', 'admin', 'root of all', 'SETNAME', 'me');
    await until(() => client.received.length > 0, 'the answer');
    expect(client.received.toString('latin1', 0, 1)).toBe('%');
  });

  it('is required for long arguments and long commands, as in Redis', async () => {
    const { connect } = await openProtected();
    const client = await connect();
    expect(await client.command('AUTH', 'admin', 'x'.repeat(16_385))).toEqual(
      error('ERR Protocol error: unauthenticated bulk length'),
    );
    await client.untilClosed();
    const other = await connect();
    expect(await other.command('MSET', ...Array.from({ length: 10 }, String))).toEqual(
      error('ERR Protocol error: unauthenticated multibulk length'),
    );
    const third = await loggedIn(connect, 'admin', 'root of all');
    expect(await third.command('SET', 'long', 'x'.repeat(100_000))).toBe('OK');
  });
});

describe('the rights of a user', () => {
  it('restrict commands, subcommands and keys', async () => {
    const { connect } = await openProtected();
    const client = await loggedIn(connect, 'reader', 'reads');
    expect(await client.command('GET', 'app:1')).toBe(null);
    expect(await client.command('GET', 'shared:1')).toBe(null);
    expect(await client.command('GET', 'other')).toEqual(error('NOPERM No permissions to access a key'));
    expect(await client.command('MGET', 'app:1', 'other')).toEqual(
      error('NOPERM No permissions to access a key'),
    );
    expect(await client.command('SET', 'app:1', 'x')).toEqual(
      error("NOPERM User reader has no permissions to run the 'set' command"),
    );
    expect(await client.command('CONFIG', 'GET', 'port')).toEqual(
      error("NOPERM User reader has no permissions to run the 'config|get' command"),
    );
    expect(await client.command('MEMORY', 'USAGE', 'other')).toEqual(
      error('NOPERM No permissions to access a key'),
    );
    const admin = await loggedIn(connect, 'admin', 'root of all');
    const log = (await admin.command('ACL', 'LOG')) as unknown[][];
    expect(log[0]).toEqual(
      expect.arrayContaining(['reason', 'key', 'object', 'other', 'username', 'reader']),
    );
    expect(await admin.command('ACL', 'LOG', 'RESET')).toBe('OK');
    expect(await admin.command('ACL', 'LOG')).toEqual([]);
  });

  it('can be limited to some buckets', async () => {
    const { node, connect } = await openProtected(
      userWith('shopper', 'pass', '~* +@all bucket:shop-*'),
      userWith('mixed', 'pass', '~* +@all bucket:shop-* (+@read ~* bucket:default)'),
    );
    await node.admin.buckets.create({ name: 'shop-1', replication: 'raft', engine: 'memory', ttlMs: 0 });
    const shopper = await loggedIn(connect, 'shopper', 'pass');
    const rejection = error("NOPERM User shopper has no permissions to access the 'default' bucket");
    expect(await shopper.command('GET', 'a')).toEqual(rejection);
    expect(await shopper.command('QUOIN.READ', 'default', 'a')).toEqual(rejection);
    expect(await shopper.command('FLUSHALL')).toBeInstanceOf(RespError);
    expect(await shopper.command('SELECT', 'shop-1')).toBe('OK');
    expect(await shopper.command('SET', 'a', '1')).toBe('OK');
    const mixed = await loggedIn(connect, 'mixed', 'pass');
    expect(await mixed.command('GET', 'a')).toBe(null);
    expect(await mixed.command('SET', 'a', '1')).toBeInstanceOf(RespError);
  });

  it('include SELECT and CLUSTER SLOTS unless a rule denies them', async () => {
    const { connect } = await openProtected(
      userWith('new', 'pass', 'on'),
      userWith('bound', 'pass', '~* +@all -select -cluster'),
    );
    const client = await loggedIn(connect, 'new', 'pass');
    for (const words of [['SELECT', '0'], ['READONLY'], ['CLIENT', 'SETNAME', 'cluster']])
      expect(await client.command(...words)).toBe('OK');
    expect(await client.command('CLUSTER', 'SLOTS')).toBeInstanceOf(Array);
    expect(await client.command('GET', 'a')).toBeInstanceOf(RespError);
    const bound = await loggedIn(connect, 'bound', 'pass');
    for (const words of [
      ['SELECT', '0'],
      ['CLUSTER', 'SLOTS'],
    ])
      expect(await bound.command(...words)).toBeInstanceOf(RespError);
  });

  it('hold for the commands of a transaction', async () => {
    const { connect } = await openProtected(userWith('writer', 'pass', '~* +set +@transaction'));
    const client = await loggedIn(connect, 'writer', 'pass');
    expect(await client.command('MULTI')).toBe('OK');
    expect(await client.command('GET', 'a')).toBeInstanceOf(RespError);
    expect(await client.command('SET', 'a', '1')).toBe('QUEUED');
    expect(await client.command('EXEC')).toEqual(
      error('EXECABORT Transaction discarded because of previous errors.'),
    );
  });

  it('are checked again by EXEC for the queued commands', async () => {
    const { connect } = await openProtected(userWith('writer', 'pass', '~* +@all bucket:default'));
    const admin = await loggedIn(connect, 'admin', 'root of all');
    const client = await loggedIn(connect, 'writer', 'pass');
    const lost = (reason: string): RespError =>
      error(
        `NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command is no longer allowed for the following reason: ${reason}`,
      );
    const execute = async (...rules: string[]): Promise<unknown> => {
      expect(await client.command('MULTI')).toBe('OK');
      for (const words of [['SET', '{a}1', 'x'], ['GET', '{a}2'], ['CONFIG', 'GET', 'port'], ['PING']])
        expect(await client.command(...words)).toBe('QUEUED');
      expect(await admin.command('ACL', 'SETUSER', 'writer', ...rules)).toBe('OK');
      return client.command('EXEC');
    };
    const denied = lost('no permission to execute the command or subcommand');
    expect(await execute('-set', '-config')).toEqual([denied, null, denied, 'PONG']);
    expect(await admin.command('GET', '{a}1')).toBe(null);
    expect(((await admin.command('ACL', 'LOG')) as unknown[][])[0]).toContain('multi');
    expect(await admin.command('ACL', 'SETUSER', 'writer', '+@all')).toBe('OK');
    const keyless = lost('no permission to touch the specified keys');
    expect(await execute('resetkeys', '~{a}2')).toEqual([keyless, null, expect.any(Array), 'PONG']);
  });

  it('change for connections that are open, and end with the user', async () => {
    const { connect } = await openProtected();
    const admin = await loggedIn(connect, 'admin', 'root of all');
    const reader = await loggedIn(connect, 'reader', 'reads');
    expect(await admin.command('ACL', 'SETUSER', 'reader', '+set', '-get')).toBe('OK');
    expect(await reader.command('SET', 'app:1', 'x')).toBe('OK');
    expect(await reader.command('GET', 'app:1')).toBeInstanceOf(RespError);
    expect(await admin.command('ACL', 'DELUSER', 'reader', 'nobody')).toBe(1);
    reader.send('SET', 'app:1', 'y');
    await reader.untilClosed();
    expect(await admin.command('GET', 'app:1')).toBe('x');
    const second = await loggedIn(connect, 'admin', 'root of all');
    expect(await second.command('ACL', 'SETUSER', 'boss', 'on', '>pass', '+@all')).toBe('OK');
    expect(await second.command('ACL', 'DELUSER', 'admin')).toBe(1);
    await Promise.all([admin, second].map((client) => client.untilClosed()));
  });
});

describe('the last administrator', () => {
  const lastOne = error(
    'NOPERM no user would be left who may change users: add an administrator first (quoin user add NAME --admin)',
  );

  it('keeps its rights, its password and itself', async () => {
    const { connect } = await openProtected();
    const admin = await loggedIn(connect, 'admin', 'root of all');
    for (const rule of ['-@admin', '-@dangerous', '-acl', 'off', 'reset', 'resetpass', '<root of all'])
      expect(await admin.command('ACL', 'SETUSER', 'admin', rule), rule).toEqual(lastOne);
    expect(await admin.command('ACL', 'DELUSER', 'reader', 'admin')).toEqual(lastOne);
    expect(await admin.command('ACL', 'USERS')).toEqual(['admin', 'default', 'reader']);
    // All rights except the one to change users can be removed, and the password can be replaced.
    expect(await admin.command('ACL', 'SETUSER', 'admin', '-@all', '+acl|setuser', 'resetpass', '>new')).toBe(
      'OK',
    );
    expect(await admin.command('ACL', 'SETUSER', 'admin', '+@all')).toBe('OK');
    expect(await admin.command('ACL', 'SETUSER', 'second', 'on', '>pass', '+@admin')).toBe('OK');
    const second = await loggedIn(connect, 'second', 'pass');
    expect(await second.command('ACL', 'DELUSER', 'admin')).toBe(1);
    expect(await second.command('ACL', 'DELUSER', 'second')).toEqual(lastOne);
  });

  it('may be the default user', async () => {
    const { connect } = await openServer();
    const client = await connect();
    expect(await client.command('ACL', 'SETUSER', 'default', 'reset')).toEqual(lastOne);
    expect(await client.command('ACL', 'SETUSER', 'default', '>123')).toBe('OK');
    expect(await client.command('ACL', 'SETUSER', 'default', '<123')).toEqual(lastOne);
    expect(await client.command('AUTH', '123')).toBe('OK');
  });
});

it('passwords appear neither in the slow log nor in the map', async () => {
  const { node, connect } = await openProtected();
  const admin = await loggedIn(connect, 'admin', 'root of all');
  await admin.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
  await admin.command('ACL', 'SETUSER', 'new', 'on', '>open sesame');
  expect(await (await connect()).command('AUTH', 'new', 'open sesame')).toBe('OK');
  const known = JSON.stringify([await admin.command('SLOWLOG', 'GET', '100'), node.status.map()]);
  expect(known).toContain('(redacted)');
  expect(known).not.toContain('sesame');
  expect(known).not.toContain('root of all');
});

describe('connections', () => {
  it('are bounded for each address and user', async () => {
    const node = new FakeNode();
    node.store.users = [ADMINISTRATOR];
    const connectionLimiter = new ConnectionLimiter({
      maxConnectionsPerAddress: 2,
      maxConnectionsPerUser: 1,
    });
    const { connect } = await openServer({ connectionLimiter }, node);
    const first = await loggedIn(connect, 'admin', 'root of all');
    const second = await connect();
    expect(await second.command('AUTH', 'admin', 'root of all')).toEqual(
      error('OVERLOADED max number of clients of this user reached'),
    );
    const third = await connect();
    expect(await third.replies(1)).toEqual([error('ERR max number of clients of this address reached')]);
    first.close();
    await until(() => node.status.ready() && first.closed, 'the first to close');
    for (let isIn = false; !isIn;) isIn = (await second.command('AUTH', 'admin', 'root of all')) === 'OK';
  });

  it('end when they are idle for longer than CONFIG SET timeout says', async () => {
    // The busy client shares this process, so a stall would make it idle too.
    useLoopTime();
    const { connect } = await openServer();
    const idle = await connect();
    const busy = await connect();
    expect(await busy.command('CONFIG', 'SET', 'timeout', '1')).toBe('OK');
    expect(await busy.command('CONFIG', 'GET', 'timeout')).toEqual(['timeout', '1']);
    let isClosed = false;
    void idle.untilClosed().then(() => {
      isClosed = true;
    });
    while (!isClosed) expect(await busy.command('PING')).toBe('PONG');
  });
});

describe('the slow log', () => {
  it('shows no password, and values only to users who may read their whole bucket', async () => {
    const { node, connect } = await openProtected(
      userWith('tenant', 'secret', '~* bucket:default +@read +slowlog'),
      userWith('narrow', 'secret', '~app:* +@read +slowlog'),
    );
    await node.admin.buckets.create({ name: 'raft', replication: 'raft', engine: 'memory', ttlMs: 0 });
    const admin = await loggedIn(connect, 'admin', 'root of all');
    await admin.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
    await admin.command('CONFIG', 'SET', 'timeout', '0', 'RequirePass', 'value-password');
    await admin.command('SET', 'k', 'value-default');
    await admin.command('QUOIN.WRITE', 'raft', 'k', 'value-named');
    await admin.command('PUBLISH', 'news', 'value-message');
    admin.write('SELECT raft\r\nSET k value-selected\r\nSELECT 0\r\n');
    await admin.replies(3);
    const listValues = async (client: RespSocket) =>
      JSON.stringify(await client.command('SLOWLOG', 'GET', '-1')).match(/(?<=value-)\w+/g) ?? [];
    expect(await listValues(admin)).toEqual(['selected', 'message', 'named', 'default']);
    expect(await listValues(await loggedIn(connect, 'tenant', 'secret'))).toEqual(['default']);
    expect(await listValues(await loggedIn(connect, 'narrow', 'secret'))).toEqual([]);
  });
});
