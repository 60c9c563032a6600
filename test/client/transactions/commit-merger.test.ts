/** Commits that share a request keep their own outcomes. */
import { expect, test } from 'vitest';
import { type ErrorCode, QuoinError } from '../../../src/base/errors.js';
import { CommitMerger } from '../../../src/client/transactions/commit-merger.js';

/** Each letter is a commit that reads and deletes that key. A request with the key `x` fails. */
async function commitAll(keys: string, code: ErrorCode = 'CONDITION_FAILED') {
  const requests: string[] = [];
  const merger = new CommitMerger(async (steps) => {
    const request = steps.map(({ key }) => key.toString()).join('');
    requests.push(request);
    if (request.includes('x')) throw new QuoinError(code, 'rejected');
    return true;
  });
  const outcomes = await Promise.all(
    [...keys].map((key) =>
      merger
        .commit([{ key: Buffer.from(key), expected: 1, write: 'delete', commands: [] }], undefined)
        .catch(() => false),
    ),
  );
  return { requests, outcomes };
}

test('commits share a request, unless one reads what another writes', async () => {
  expect((await commitAll('abac')).requests).toEqual(['a', 'abc']);
});

test.each(['CONDITION_FAILED', 'NOT_PERMITTED', 'WRONG_TYPE'] as const)(
  '%s fails only its own commit',
  async (code) => {
    expect(await commitAll('ax', code)).toEqual({ requests: ['ax', 'a', 'x'], outcomes: [true, false] });
  },
);

test('a request that may have been applied is not repeated', async () => {
  expect(await commitAll('ax', 'OUTCOME_UNKNOWN')).toEqual({ requests: ['ax'], outcomes: [false, false] });
});
