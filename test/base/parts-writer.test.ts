import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ByteWriter } from '../../src/base/encoding/bytes.js';
import { PartsWriter } from '../../src/base/encoding/parts-writer.js';

test('parts are together what one buffer would hold, and large runs of bytes are not copied', async () => {
  const large = Buffer.alloc(100_000, 'large');
  await fc.assert(
    fc.property(fc.array(fc.constantFrom('small', 'large', 'mark', 'back'), { maxLength: 12 }), (steps) => {
      const parts = new PartsWriter();
      const one = new ByteWriter();
      let mark: readonly [number, number] = [0, 0];
      for (const step of steps) {
        if (step === 'mark') mark = [parts.lengthBytes, one.lengthBytes];
        else if (step === 'back') {
          parts.truncate(mark[0]);
          one.truncate(mark[1]);
        } else for (const writer of [parts, one]) writer.bytes(step === 'large' ? large : Buffer.from(step));
      }
      expect(parts.totalBytes).toBe(one.lengthBytes);
      const taken = parts.takeParts();
      expect(Buffer.concat(taken).equals(one.view())).toBe(true);
      expect(taken.every((part) => part.length < 1000 || part === large)).toBe(true);
      expect(parts.totalBytes).toBe(0);
    }),
    { seed: 1 },
  );
});
