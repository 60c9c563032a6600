import { expect, test } from 'vitest';
import { registeredCommand } from '../../../src/commands/registry.js';
import { KeySampler } from '../../../src/node/statistics/key-sampler.js';

const definition = registeredCommand('mget');
const bucket = { id: 0 };
const read = (...keys: string[]) => ({ definition, bucket, args: keys.map((key) => Buffer.from(key)) });

test('a periodic load shows its hot keys and no others, from few samples', () => {
  const sampler = new KeySampler();
  sampler.tick(0);
  let [index, sampledCount] = [0, 0];
  const request = {
    definition,
    bucket,
    get args() {
      sampledCount++;
      return [Buffer.from(['hot', 'hot', 'hot', 'warm'][index % 8] ?? `cold:${index}`)];
    },
  };
  for (; index < 800_000; index++) sampler.count(request);
  sampler.tick(8000);
  const keys = sampler.list();
  expect(keys.map(({ key }) => String(key))).toEqual(['hot', 'warm']);
  for (const [rank, rate] of [37_500, 12_500].entries())
    expect(Math.abs(keys[rank]!.reads / rate - 1)).toBeLessThan(0.25);
  expect(sampledCount).toBeLessThan(3200);

  // Two windows later that load is forgotten, and a light one is counted exactly.
  sampler.tick(10_000);
  sampler.count(read('rare'));
  sampler.tick(20_000);
  expect(sampler.list()).toMatchObject([{ key: Buffer.from('rare'), reads: 0.1, writes: 0 }]);
});

test('long keys and long requests take bounded memory', () => {
  const sampler = new KeySampler();
  sampler.count(read('x'.repeat(60_000), ...Array.from({ length: 5000 }, (_, index) => String(index))));
  const keys = sampler.list();
  expect([keys.length, keys[0]!.key.length, keys[0]!.isTruncated]).toEqual([128, 1024, true]);
});
