/** SCAN over the groups of a cluster, each a real state machine. */
import { describe, expect, test } from 'vitest';
import { computeSlot } from '../../src/base/slots.js';
import { isArrayReply } from '../../src/keyspace/reply.js';
import { MachineGroups, thirds } from '../support/nodes/machine-groups.js';
import { bytes, plain, type Word } from '../support/nodes/test-machine.js';

class Groups extends MachineGroups {
  /** One whole iteration: its keys in the order in which they came, and the sizes of the answers. */
  iterate(options: readonly Word[], groups?: ReadonlySet<number>): { keys: string[]; sizes: number[] } {
    const keys: string[] = [];
    const sizes: number[] = [];
    let cursor = '0';
    do {
      const reply = this.run(['SCAN', cursor, ...options], groups);
      if (!isArrayReply(reply)) throw new Error(`no answer: ${String(plain(reply))}`);
      const [next, page] = plain(reply) as [string, string[]];
      keys.push(...page);
      sizes.push(page.length);
      cursor = next;
    } while (cursor !== '0');
    return { keys, sizes };
  }
}

const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `key:${i}`);

describe('SCAN over several groups', () => {
  test('answers all keys of a small database at once, and that there are no more', () => {
    for (const count of [0, 1, 3, 9, 10]) {
      const groups = new Groups(thirds);
      groups.set(...names(count));
      const [cursor, keys] = plain(groups.run(['SCAN', '0'])) as [string, string[]];
      expect([cursor, keys.sort()]).toEqual(['0', names(count).sort()]);
      expect(groups.asked).toEqual([1, 2, 3]);
    }
  });

  test('returns each key once, in answers of about COUNT keys', () => {
    const groups = new Groups(thirds);
    groups.set(...names(500));
    const { keys, sizes } = groups.iterate(['COUNT', 20]);
    expect(keys).toHaveLength(500);
    expect(new Set(keys)).toEqual(new Set(names(500)));
    expect(Math.max(...sizes)).toBeLessThanOrEqual(21);
    expect(sizes.length).toBeLessThanOrEqual(26);
    const found = groups.iterate(['MATCH', 'key:1?', 'COUNT', 20]);
    expect(found.keys.sort()).toEqual(names(20).slice(10).sort());
    expect(groups.iterate(['TYPE', 'hash']).keys).toEqual([]);
  });

  test('asks a bounded number of groups where slots are scattered', () => {
    const groups = new Groups((slot) => (slot < 300 ? 1 + (slot % 3) : 1));
    groups.set('a');
    expect(plain(groups.run(['SCAN', '0']))).not.toEqual(['0', []]);
    expect(groups.asked.length).toBeLessThanOrEqual(64);
    expect(groups.iterate(['COUNT', 1000]).keys).toEqual(['a']);
  });

  test('keeps what it has when the next group does not answer, and fails there next time', () => {
    const groups = new Groups(thirds);
    groups.set(...names(9));
    groups.failing.add(2);
    const [cursor, keys] = plain(groups.run(['SCAN', '0'])) as [string, string[]];
    expect(keys.length).toBeGreaterThan(0);
    expect(plain(groups.run(['SCAN', cursor]))).toMatch(/^-CLUSTERDOWN/);
    groups.failing.clear();
    expect(groups.iterate([]).keys).toHaveLength(9);
  });
});

describe('a request about some groups alone', () => {
  test('sees the keys of these, and all together see each key once', () => {
    const groups = new Groups(thirds);
    groups.set(...names(100));
    const parts = [new Set([1, 3]), new Set([2]), new Set<number>()];
    const scanned = parts.flatMap((part) => groups.iterate(['COUNT', 7], part).keys);
    expect(scanned.sort()).toEqual(names(100).sort());
    const listed = parts.flatMap((part) => plain(groups.run(['KEYS', '*'], part)) as string[]);
    expect(listed.sort()).toEqual(names(100).sort());
    const counts = parts.map((part) => groups.run(['DBSIZE'], part) as number);
    expect([counts[0]! + counts[1]!, counts[2]]).toEqual([100, 0]);
  });

  test('finishes the slot range of its cursor although the selected groups have changed', () => {
    const groups = new Groups(thirds);
    groups.set(...names(100));
    const mine = names(100).filter((key) => thirds(computeSlot(bytes(key))) === 2);
    const [cursor, keys] = plain(groups.run(['SCAN', '0', 'COUNT', '5'], new Set([2]))) as [string, string[]];
    const [end, others] = plain(groups.run(['SCAN', cursor, 'COUNT', '100'], new Set([1]))) as [
      string,
      string[],
    ];
    expect([end, [...keys, ...others].sort()]).toEqual(['0', mine.sort()]);
  });
});
