/**
 * Endpoints that can be used from a browser's address bar: `/put?key=some-key&value=some-value` and `/get?key=some-key`, on the
 * default bucket. For an absent key the answer is an empty 200.
 *
 * `/clean` answers when the node holds no more keys that moved to other shards. Nodes remove these by themselves.
 *
 * A node also answers requests for keys of other shards, unless the client asks for a redirection.
 */
import { ANY_USER } from '../../auth/requirements.js';
import { checkKeySize, checkValueSize, requireBucket } from '../../operations/gateway.js';
import { getKeyEntry, putKeyEntry } from '../../operations/keys.js';
import {
  CONSISTENCY_QUERY,
  parseConsistencyQuery,
  parseQuorumQuery,
  READ_QUORUM_QUERY,
} from '../key-options.js';
import { findRedirectUrl, REDIRECT, REDIRECT_RESPONSE } from '../redirection.js';
import { DONE, type HttpRoute, PLAIN_TYPE, TEXT_CONTENT } from '../route.js';
import { STRING_SCHEMA } from '../schemas.js';

export const getDefault: HttpRoute = {
  method: 'GET',
  path: '/get',
  needs: 'get',
  hasKeyInQuery: true,
  tag: 'Keys',
  summary: 'Read a value of the default bucket',
  query: { 'key!': STRING_SCHEMA, ...CONSISTENCY_QUERY, ...READ_QUORUM_QUERY, ...REDIRECT },
  responses: {
    200: { description: 'The value, or an empty body if the key does not exist.', content: TEXT_CONTENT },
    307: REDIRECT_RESPONSE,
  },
  async handle(call) {
    const { gateway, query, reply } = call;
    const key = checkKeySize(gateway, query.required('key'));
    const bucket = requireBucket(gateway, 'default');
    const choices = {
      consistency: parseConsistencyQuery(query, bucket),
      quorum: parseQuorumQuery(query, bucket),
    };
    const redirectUrl = findRedirectUrl(call, bucket, key);
    if (redirectUrl !== undefined) return reply.redirect(redirectUrl, 307);
    const stored = await getKeyEntry(gateway, bucket, key, choices);
    return reply.type(PLAIN_TYPE).send(stored?.value ?? Buffer.alloc(0));
  },
};

export const putDefault: HttpRoute = {
  method: 'GET',
  path: '/put',
  needs: 'set',
  hasKeyInQuery: true,
  isChange: true,
  tag: 'Keys',
  summary: 'Write a value to the default bucket',
  query: { 'key!': STRING_SCHEMA, 'value!': STRING_SCHEMA, ...REDIRECT },
  responses: { 200: DONE, 307: REDIRECT_RESPONSE },
  async handle(call) {
    const { gateway, query, reply } = call;
    const key = checkKeySize(gateway, query.required('key'));
    const value = checkValueSize(gateway, query.required('value'));
    const bucket = requireBucket(gateway, 'default');
    const redirectUrl = findRedirectUrl(call, bucket, key);
    if (redirectUrl !== undefined) return reply.redirect(redirectUrl, 307);
    await putKeyEntry(gateway, bucket, { key, value });
    return reply.type(PLAIN_TYPE).send('OK\n');
  },
};

export const waitUntilClean: HttpRoute = {
  method: 'GET',
  path: '/clean',
  needs: ANY_USER,
  hasNoHead: true,
  tag: 'Node',
  summary: 'Wait until this node holds no keys of other shards',
  responses: { 200: DONE },
  async handle({ gateway, reply }) {
    await gateway.node.admin.clean();
    return reply.type(PLAIN_TYPE).send('OK\n');
  },
};
