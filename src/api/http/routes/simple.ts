/**
 * Endpoints that can be used from a browser's address bar: `/put?key=some-key&value=some-value` and `/get?key=some-key`, on the default bucket. For an
 * absent key the answer is an empty 200.
 *
 * `/clean` answers when the node holds no more keys that moved to other shards. Nodes remove these by themselves.
 *
 * A node also answers requests for keys of other shards, unless the client asks for a redirection.
 */
import { ANY_USER } from '../../access/needs.js';
import { checkKey, checkValue, requireBucket } from '../../operations/gateway.js';
import { getKeyEntry, putKeyEntry } from '../../operations/keys.js';
import { CONSISTENCY, consistencyOf, quorumOf, R } from '../choices.js';
import { ELSEWHERE, REDIRECT, redirectionOf } from '../redirection.js';
import { DONE, PLAIN, PLAIN_TYPE, type Route } from '../route.js';
import { TEXT } from '../schemas.js';

export const getDefault: Route = {
  method: 'GET',
  path: '/get',
  needs: 'get',
  hasKeyInQuery: true,
  tag: 'Keys',
  summary: 'Read a value of the default bucket',
  query: { 'key!': TEXT, ...CONSISTENCY, ...R, ...REDIRECT },
  answers: { 200: { description: 'The value, or an empty body if the key does not exist.', content: PLAIN }, 307: ELSEWHERE },
  async handle(call) {
    const { gateway, query, reply } = call;
    const key = checkKey(gateway, query.required('key'));
    const bucket = requireBucket(gateway, 'default');
    const choices = { consistency: consistencyOf(query, bucket), quorum: quorumOf(query, bucket) };
    const elsewhere = redirectionOf(call, bucket, key);
    if (elsewhere !== undefined) return reply.redirect(elsewhere, 307);
    const stored = await getKeyEntry(gateway, bucket, key, choices);
    return reply.type(PLAIN_TYPE).send(stored?.value ?? Buffer.alloc(0));
  },
};

export const putDefault: Route = {
  method: 'GET',
  path: '/put',
  needs: 'set',
  hasKeyInQuery: true,
  isChange: true,
  tag: 'Keys',
  summary: 'Write a value to the default bucket',
  query: { 'key!': TEXT, 'value!': TEXT, ...REDIRECT },
  answers: { 200: DONE, 307: ELSEWHERE },
  async handle(call) {
    const { gateway, query, reply } = call;
    const key = checkKey(gateway, query.required('key'));
    const value = checkValue(gateway, query.required('value'));
    const bucket = requireBucket(gateway, 'default');
    const elsewhere = redirectionOf(call, bucket, key);
    if (elsewhere !== undefined) return reply.redirect(elsewhere, 307);
    await putKeyEntry(gateway, bucket, { key, value });
    return reply.type(PLAIN_TYPE).send('OK\n');
  },
};

export const waitUntilClean: Route = {
  method: 'GET',
  path: '/clean',
  needs: ANY_USER,
  hasNoHead: true,
  tag: 'Node',
  summary: 'Wait until this node holds no keys of other shards',
  answers: { 200: DONE },
  async handle({ gateway, reply }) {
    await gateway.node.admin.clean();
    return reply.type(PLAIN_TYPE).send('OK\n');
  },
};
