/** EVAL and SCRIPT, as clients use them. */

import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { RespError } from '../../support/resp-socket.js';
import { openServer, openSpreadServer } from './test-server.js';

const error = (text: string): RespError => new RespError(text);
const ADD = "return redis.call('INCRBY',KEYS[1],ARGV[1])";
const HASH = createHash('sha1').update(ADD).digest('hex');

describe('scripts', () => {
  it('run with their keys and arguments, and later by their hash', async () => {
    const client = await (await openServer()).connect();
    expect(await client.command('EVAL', ADD, '1', 'a', '5')).toBe(5);
    expect(await client.command('SCRIPT', 'LOAD', ADD)).toBe(HASH);
    expect(await client.command('EVALSHA', HASH.toUpperCase(), '1', 'a', '2')).toBe(7);
    expect(await client.command('EVALSHA_RO', HASH, '1', 'a', '2')).toMatchObject(
      error(expect.stringContaining('Write commands are not allowed from read-only scripts.') as string),
    );
    expect(await client.command('EVAL_RO', "return redis.call('GET',KEYS[1])", '1', 'a')).toBe('7');
  });

  it('are known until they are flushed', async () => {
    const client = await (await openServer()).connect();
    await client.command('SCRIPT', 'LOAD', ADD);
    expect(await client.command('SCRIPT', 'EXISTS', HASH, 'abc')).toEqual([1, 0]);
    expect(await client.command('SCRIPT', 'FLUSH', 'ASYNC')).toBe('OK');
    expect(await client.command('SCRIPT', 'EXISTS', HASH)).toEqual([0]);
    const unknown = error('NOSCRIPT No matching script. Please use EVAL.');
    expect(await client.command('EVALSHA', HASH, '1', 'a', '1')).toEqual(unknown);
    expect(await client.command('EVALSHA', 'abc', '0')).toEqual(unknown);
  });

  it('run inside transactions, in the slot of their keys', async () => {
    const client = await (await openServer()).connect();
    await client.command('MULTI');
    await client.command('SET', 'a', '1');
    await client.command('EVAL', ADD, '1', 'a', '5');
    await client.command('EVAL', "return redis.call('GET',ARGV[1])", '0', 'a');
    await client.command('EVAL', 'return 1 +', '0');
    await client.command('PING');
    expect(await client.command('EXEC')).toEqual([
      'OK',
      6,
      '6',
      error("ERR Error compiling script (new function): user_script:1: unexpected symbol near '<eof>'"),
      'PONG',
    ]);
  });

  it('publish messages once they have run, also in transactions', async () => {
    const { connect } = await openServer();
    const [subscriber, client] = [await connect(), await connect()];
    await subscriber.command('SUBSCRIBE', 'news');
    const script = "redis.call('PUBLISH','news',ARGV[1]) return redis.call('INCR',KEYS[1])";
    expect(await client.command('EVAL', script, '1', 'a', 'first')).toBe(1);
    await client.command('MULTI');
    await client.command('EVAL', script, '1', 'a', 'second');
    expect(await client.command('EXEC')).toEqual([2]);
    expect(await subscriber.replies(2)).toEqual([
      ['message', 'news', 'first'],
      ['message', 'news', 'second'],
    ]);
  });

  it('without declared keys run where the first key is that they use', async () => {
    const client = await (await openServer()).connect();
    for (const key of ['a', 'b', 'c'])
      expect(await client.command('EVAL', "return redis.call('SET',ARGV[1],1)", '0', key)).toBe('OK');
    expect(await client.command('EVAL', 'return 5', '0')).toBe(5);
  });

  it.each([
    [['EVAL', 'return 1', '-1'], "ERR Number of keys can't be negative"],
    [['EVAL', 'return 1', 'x'], 'ERR value is not an integer or out of range'],
    [['EVAL', 'return 1', '3', 'a'], "ERR Number of keys can't be greater than number of args"],
    [['EVAL', 'return 1', '2', 'a', 'b'], "CROSSSLOT Keys in request don't hash to the same slot"],
    [['SCRIPT', 'KILL'], 'NOTBUSY No scripts in execution right now.'],
    [['SCRIPT', 'FLUSH', 'x'], 'ERR SCRIPT FLUSH only support SYNC|ASYNC option'],
    [
      ['EVAL', 'while true do end', '0'],
      'ERR the script was ended because it does too much; it has changed nothing',
    ],
  ])('%j answers %s', async (words, text) => {
    const client = await (await openSpreadServer()).connect();
    expect(await client.command(...words)).toEqual(error(text));
  });

  it('that are too long are refused before they reach the log', async () => {
    const client = await (await openServer()).connect();
    const reply = await client.command('EVAL', `return 1 --${'x'.repeat(LIMITS.maxScriptBytes)}`, '0');
    expect(reply).toBeInstanceOf(RespError);
  });

  it('report their keys through COMMAND GETKEYS', async () => {
    const client = await (await openServer()).connect();
    expect(await client.command('COMMAND', 'GETKEYS', 'EVAL', 'x', '2', 'a', 'b', 'c')).toEqual(['a', 'b']);
  });
});
