import { expect, test } from 'vitest';
import { ByteWriter } from '../../../src/base/encoding/bytes.js';
import { LIMITS } from '../../../src/base/limits.js';
import { encodeLargeMenciusMessage, encodeMenciusMessage } from '../../../src/protocol/mencius/codec.js';
import type { MenciusMessage } from '../../../src/protocol/mencius/types.js';

function createMessage(...payloads: Buffer[]): MenciusMessage {
  const values = payloads.map((payload, offset) => ({ index: 1 + offset, payload }));
  const range = { from: 1, through: payloads.length, step: 1 };
  return { kind: 'parts', order: 1, done: 0, parts: [{ kind: 'chosen', range, values }] };
}

test('a message whose values exceed a frame is sent in parts, without copies of them', () => {
  const payload = Buffer.alloc(LIMITS.maxFrameBytes, 'a');
  expect(encodeLargeMenciusMessage(createMessage(payload))).toBeUndefined();
  const message = createMessage(payload, Buffer.from('b'));
  const parts = encodeLargeMenciusMessage(message)!;
  expect(parts.includes(payload)).toBe(true);
  const writer = new ByteWriter();
  encodeMenciusMessage(writer, message);
  expect(Buffer.concat(parts).equals(writer.take())).toBe(true);
});
