import { expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { entry, LogHarness } from './log-harness.js';

test('large entries come into the log one after the other, and a vote is durable before those that wait', () => {
  onTestFinished(changeLimits({ maxWaitingLogBytes: 1000 }));
  const { log, clock, disk } = new LogHarness({ syncStrategy: 'background' });
  const events: string[] = [];
  const commit = (name: string): void => log.commit(() => events.push(`${name} durable`));
  for (const index of [1, 2])
    log.admitLargeEntry(() => {
      log.append(1, [entry(index, 1, Buffer.alloc(2000))]);
      commit(`entry ${index}`);
    });
  log.admitLargeEntry(() => events.push('a turn that is not used'));
  log.admitLargeEntry(() => events.push('the next turn'));
  clock.run();
  log.saveHardState(2, { term: 1, votedFor: 'n1' });
  commit('vote');
  expect(log.group(1).lastIndex()).toBe(1);
  disk.completeSync();
  clock.run();
  expect(events).toEqual(['entry 1 durable']);
  disk.completeSync();
  clock.run();
  expect(events).toEqual(['entry 1 durable', 'vote durable']);
  expect(log.group(1).lastIndex()).toBe(2);
  disk.completeSync();
  clock.run();
  expect(events.slice(2)).toEqual(['entry 2 durable', 'a turn that is not used', 'the next turn']);
});

test('a failed log admits no large entry', () => {
  const { log, clock, disk } = new LogHarness({ syncStrategy: 'background' });
  let turns = 0;
  log.admitLargeEntry(() => turns++);
  disk.failSyncs = true;
  log.append(1, [entry(1, 1)]);
  log.commit(() => log.admitLargeEntry(() => turns++));
  disk.completeSync();
  clock.run();
  expect(log.failure).toBeDefined();
  expect(turns).toBe(0);
});
