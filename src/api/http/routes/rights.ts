/** Tells callers what they may do, so that the dashboard offers nothing else. A denial here is not recorded in ACL LOG. */
import { hash } from 'node:crypto';
import { findRight } from '../../../access/commands.js';
import { QuoinError } from '../../../base/errors.js';
import { ANY_USER } from '../../auth/requirements.js';
import type { CallerRights } from '../../status/key-details.js';
import { getCaller, isAllowed } from '../guard.js';
import { type HttpRoute, jsonResponse } from '../route.js';
import { arraySchema, BOOLEAN_SCHEMA, objectSchema, STRING_SCHEMA, withDescription } from '../schemas.js';

export const getRights: HttpRoute = {
  method: 'GET',
  path: '/v1/rights',
  needs: ANY_USER,
  tag: 'Node',
  summary: "Get the caller's user and what it may do",
  query: {
    command: withDescription(arraySchema(STRING_SCHEMA), 'A command to check, in lower case.'),
    bucket: withDescription(STRING_SCHEMA, 'The bucket in which the commands would run.'),
    key: withDescription(STRING_SCHEMA, 'The key on which the commands would run.'),
  },
  responses: {
    200: jsonResponse(
      'The rights of the caller.',
      objectSchema({
        user: STRING_SCHEMA,
        hasUsers: withDescription(BOOLEAN_SCHEMA, 'Whether the cluster defines users.'),
        digest: withDescription(STRING_SCHEMA, 'Changes when the rules of the user change.'),
        readableBuckets: withDescription(arraySchema(STRING_SCHEMA), 'Where the user may read some keys.'),
        denied: withDescription(arraySchema(STRING_SCHEMA), 'The given commands that the user may not run.'),
      }),
    ),
  },
  handle({ gateway, query, request }): CallerRights {
    const { name, user, rights } = getCaller(request).account;
    const { commands, keys, buckets, selectors } = user;
    const wanted = query.texts('command') ?? [];
    const unknown = wanted.find((command) => findRight(command) === undefined);
    if (unknown !== undefined) throw new QuoinError('WRONG_ARGUMENTS', `there is no command '${unknown}'`);
    const [bucket, key] = [query.text('bucket'), query.bytes('key')];
    if (wanted.length > 0 && (bucket === undefined || key === undefined))
      throw new QuoinError('WRONG_ARGUMENTS', 'a command needs the parameters bucket and key');
    return {
      user: name,
      hasUsers: gateway.access.hasUsers,
      digest: hash('sha256', JSON.stringify([name, commands, keys, buckets, selectors]), 'base64url'),
      readableBuckets: (gateway.node.status.map()?.buckets ?? [])
        .map((one) => one.name)
        .filter((one) => rights.mayReadSomeKeys(one)),
      denied: wanted.filter((command) => !isAllowed(request, command, bucket, key)),
    };
  },
};
