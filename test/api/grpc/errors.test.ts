import { expect, test } from 'vitest';
import { toServiceError } from '../../../src/api/grpc/errors.js';
import { ErrorReply } from '../../../src/keyspace/reply.js';

test.each([
  ['OUTCOME_UNKNOWN', false],
  ['NO_LEADER', true],
] as const)('the details of %s say that definite is %s', (code, isDefinite) => {
  const { metadata } = toServiceError(ErrorReply.of(code, 'failed'));
  // A tag and a length lie between the key and its value.
  expect(String(metadata.get('grpc-status-details-bin')[0])).toMatch(
    new RegExp(`definite..${isDefinite}`, 's'),
  );
});
