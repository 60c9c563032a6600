/** A log that is truncated or belongs to another node is rejected, and no crash makes a valid log look like one. */
import { describe, expect, test } from 'vitest';
import type { LogOptions } from '../../src/wal/write-ahead-log.js';
import { END_PATH, entry, LogHarness, REACH_PATH, segmentPath } from './log-harness.js';

const OPTIONS: LogOptions = { endPath: END_PATH, owner: 'this node' };
const ONE = segmentPath(1);
const HEADER_BYTES = 40;

function logOf(batches: number, options: LogOptions = {}): LogHarness {
  const harness = new LogHarness({ ...OPTIONS, ...options });
  append(harness, 1, batches);
  return harness;
}

function append(harness: LogHarness, from: number, to: number): void {
  for (let index = from; index <= to; index++) {
    harness.log.append(1, [entry(index, 1)]);
    expect(harness.commit()).toBeUndefined();
  }
}

function expectRejection(harness: LogHarness, message: string | RegExp): void {
  const before = harness.disk.snapshot();
  expect(() => harness.restart()).toThrow(
    expect.objectContaining({ code: 'LOG_DAMAGED', message: expect.stringMatching(message) }),
  );
  expect(harness.disk.snapshot()).toEqual(before);
}

describe('a log that has lost its end', () => {
  test.each([
    ['its last byte', (bytes: Buffer) => bytes.subarray(0, -1)],
    ['half of it', (bytes: Buffer) => bytes.subarray(0, bytes.length / 2)],
    ['all but its header', (bytes: Buffer) => bytes.subarray(0, HEADER_BYTES)],
    ['all of it', () => Buffer.alloc(0)],
    [
      'a bit of its last batch',
      (bytes: Buffer) => {
        bytes[bytes.length - 1]! ^= 1;
        return bytes;
      },
    ],
  ])('is refused when it has lost %s', (_what, change) => {
    const harness = logOf(5);
    const whole = harness.disk.snapshot();
    harness.disk.tamper(ONE, change);
    expectRejection(harness, /the end of the log is missing|no segment is there/);
    harness.disk.load(whole);
    expect(harness.restart().group(1).lastIndex()).toBe(5);
  });

  test('is refused when an older copy of it was put back', () => {
    const harness = logOf(5);
    const older = Buffer.from(harness.disk.bytes(ONE));
    append(harness, 6, 7);
    harness.disk.tamper(ONE, () => older);
    expectRejection(harness, 'it reached batch 7 in segment 1');
  });

  test('is noticed across segments, and by logs of versions that kept no note once they were opened', () => {
    const harness = new LogHarness({ segmentBytes: 300 });
    append(harness, 1, 12);
    harness.disk.replace(REACH_PATH, Buffer.from('{"format":1,"newestSegment":2}\n'));
    harness.disk.kill();
    harness.reopen({ ...harness.options, ...OPTIONS });
    expect(harness.log.group(1).lastIndex()).toBe(12);
    const newest = [...harness.disk.snapshot().keys()]
      .filter((name) => name.endsWith('.log'))
      .sort()
      .at(-1)!;
    harness.disk.tamper(newest, (bytes) => bytes.subarray(0, -1));
    harness.disk.kill();
    expect(() => harness.reopen({ ...harness.options, ...OPTIONS })).toThrow(/the end of the log is missing/);
  });
});

describe("another node's log", () => {
  test('is refused, as a whole or in part', () => {
    const other = logOf(9, { owner: 'another node' });
    const harness = logOf(5);
    harness.disk.tamper(ONE, () => other.disk.bytes(ONE));
    expectRejection(harness, "a segment of another node's log");
  });

  test('is refused even if neither log names its owner', () => {
    const { owner: _, ...unowned } = OPTIONS;
    const harness = new LogHarness(unowned);
    append(harness, 1, 5);
    const other = new LogHarness(unowned);
    other.disk.load(new Map());
    other.clock.nowMs++;
    other.reopen();
    append(other, 1, 9);
    harness.disk.tamper(ONE, () => other.disk.bytes(ONE));
    expectRejection(harness, 'is not the file that this node wrote');
  });
});

describe('the note of the end', () => {
  test('may be older than the log, as after a power failure, and may have lost one of its slots', () => {
    const harness = logOf(3);
    const older = Buffer.from(harness.disk.bytes(END_PATH));
    append(harness, 4, 6);
    harness.disk.tamper(END_PATH, () => older);
    expect(harness.restart().group(1).lastIndex()).toBe(6);
    for (const at of [0, 512]) {
      append(harness, harness.log.group(1).lastIndex() + 1, harness.log.group(1).lastIndex() + 2);
      harness.disk.tamper(END_PATH, (bytes) => bytes.fill(0xff, at, at + 20));
      harness.restart();
    }
    expect(harness.log.group(1).lastIndex()).toBe(10);
  });

  test('keeps the log from opening if it is missing or zeroed', () => {
    const harness = logOf(3);
    const whole = harness.disk.snapshot();
    harness.disk.tamper(END_PATH, (bytes) => bytes.fill(0));
    expectRejection(harness, 'does not say where the log ends');
    harness.disk.load(whole);
    harness.disk.remove(END_PATH);
    expectRejection(harness, `${END_PATH} is missing`);
  });

  test('is written before anyone is told that a batch is durable', () => {
    const harness = logOf(1);
    let named = Buffer.alloc(0);
    harness.log.append(1, [entry(2, 1)]);
    harness.log.commit(() => {
      named = Buffer.from(harness.disk.bytes(END_PATH));
    });
    harness.settle();
    expect(named.readUInt32LE(24)).toBe(2);
  });
});

test('a start brings an outdated end marker up to date', () => {
  const harness = logOf(3);
  const older = Buffer.from(harness.disk.bytes(END_PATH));
  append(harness, 4, 4);
  harness.disk.tamper(END_PATH, () => older);
  harness.restart();
  harness.disk.tamper(ONE, (bytes) => bytes.subarray(0, -1));
  expectRejection(harness, 'it reached batch 4');
});

test.each([0, 512])('a torn slot at offset %i of the end marker hides one batch at most', (at) => {
  const harness = logOf(3);
  const older = Buffer.from(harness.disk.bytes(ONE));
  append(harness, 4, 5);
  harness.disk.tamper(END_PATH, (bytes) => bytes.fill(0xff, at + 24, at + 28));
  harness.disk.tamper(ONE, () => older);
  expectRejection(harness, /it reached batch [45] /);
});
