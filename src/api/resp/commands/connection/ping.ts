/** PING [message] */
import { SimpleString } from '../../../../keyspace/reply.js';
import { bulk } from '../../wire/args.js';
import { wrongArity } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

const PONG = new SimpleString('PONG');
/** The reply to a RESP2 subscriber, which expects the shape of a message. */
const PONG_MESSAGE = bulk('pong');
const NOTHING = bulk('');

export const ping: ConnectionCommand = {
  ...KEYLESS,
  name: 'ping',
  arity: -1,
  flags: ['fast', 'loading', 'stale'],
  category: 'connection',
  since: '1.0.0',
  summary: 'Returns PONG, or the given message.',
  syntax: '[message]',
  complexity: 'O(1)',
  inTransaction: 'queued',
  run(client, args) {
    if (args.length > 1) return wrongArity('ping');
    if (client.awaitsMessagesOnly) return [PONG_MESSAGE, args[0] ?? NOTHING];
    return args[0] ?? PONG;
  },
};
