import { expect, test } from 'vitest';
import { ByteReader, ByteWriter, DecodeError } from '../../src/base/encoding/bytes.js';
import { encodeFrameHeader, type FrameHeader } from '../../src/peers/frame.js';
import { HeaderCache } from '../../src/peers/header-cache.js';

const HEADER: FrameHeader = {
  clusterTag: 7,
  from: 'n1',
  boot: '00000000000000aa',
  incarnation: 'i',
  epoch: 1,
};

function encodeFrame(header: FrameHeader, body: string): Buffer {
  const writer = new ByteWriter();
  encodeFrameHeader(writer, header);
  writer.raw(Buffer.from(body));
  return writer.take();
}

test('each frame of a link gets its own header, whether it repeats the previous one or not', () => {
  const cache = new HeaderCache();
  const changes = [
    {},
    { epoch: 129 },
    { level: 2 },
    { level: 3 },
    { from: 'n2' },
    { from: 'n'.repeat(2000) },
    {},
  ];
  for (const change of changes)
    for (const body of ['first', '', 'third']) {
      const header = { ...HEADER, ...change };
      const frame = encodeFrame(header, body);
      const reader = new ByteReader(frame);
      expect(cache.decode(frame, reader)).toEqual(header);
      expect(reader.raw(reader.remainingBytes).toString()).toBe(body);
      // The buffers of frames are reused.
      frame.fill(0);
    }
});

test('a frame that ends within the previous header is rejected', () => {
  const cache = new HeaderCache();
  const frame = encodeFrame(HEADER, '');
  cache.decode(frame, new ByteReader(frame));
  const short = frame.subarray(0, -1);
  expect(() => cache.decode(short, new ByteReader(short))).toThrow(DecodeError);
});
