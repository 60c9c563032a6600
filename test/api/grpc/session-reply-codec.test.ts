import { expect, test } from 'vitest';
import type { SessionReply } from '../../../src/api/grpc/messages.js';
import { serviceDefinition } from '../../../src/api/grpc/schema.js';

test('every kind of session result round-trips', () => {
  const { responseSerialize, responseDeserialize } = serviceDefinition('quoin.v1.KV').Session!;
  const reply: SessionReply = {
    firstSequence: 2 ** 40,
    results: [
      { get: { value: Buffer.alloc(300, 'v'), version: 2 ** 50 + 1, expiresAtMs: 1_700_000_000_000 } },
      { get: { value: Buffer.alloc(0), version: 1 } },
      { insert: { version: 2 ** 53 - 1 } },
      { delete: {} },
      { error: { status: 5, code: 'NOT_FOUND', message: 'kein Schlüssel', remedy: '' } },
    ],
  };
  expect(responseDeserialize(responseSerialize(reply))).toMatchObject(reply);
});
