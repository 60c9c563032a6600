import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type Coordinator, type HeartbeatOutcome, Rotation } from '../../src/proxy/rotation.js';

function coordinator(id: string, http = `${id}:8001`): Coordinator {
  return { id, resp: `${id}:7001`, http, grpc: `${id}:9001` };
}

function rotationOf(...ids: readonly string[]): Rotation {
  const rotation = new Rotation();
  rotation.setCoordinators(
    ids.map((id) => coordinator(id)),
    0,
  );
  return rotation;
}

function turns(rotation: Rotation, count: number): (string | undefined)[] {
  return Array.from({ length: count }, () => rotation.next()?.id);
}

const stateOf = (rotation: Rotation, id: string): string | undefined =>
  rotation.entries().find((entry) => entry.id === id)?.state;

describe('the rotation', () => {
  test('hands out no coordinator before one has answered', () => {
    const rotation = rotationOf('a', 'b');
    expect([rotation.healthy, rotation.next()]).toEqual([false, undefined]);
    expect(rotation.entries().map(({ state }) => state)).toEqual(['unknown', 'unknown']);
  });

  test('gives every ready coordinator a turn', () => {
    const rotation = rotationOf('a', 'b', 'c');
    for (const id of ['a', 'b', 'c']) rotation.recordHeartbeat(id, 0, 'ready', 1);
    expect(turns(rotation, 6)).toEqual(['a', 'b', 'c', 'a', 'b', 'c']);
  });

  test('drops a coordinator after one refused heartbeat, or two silent ones in a row', () => {
    const rotation = rotationOf('a', 'b');
    rotation.recordHeartbeat('a', 0, 'ready', 1);
    rotation.recordHeartbeat('b', 0, 'ready', 1);
    expect(rotation.recordHeartbeat('a', 1, 'refused', 5)).toBe(true);
    expect(turns(rotation, 2)).toEqual(['b', 'b']);
    expect(rotation.recordHeartbeat('b', 1, 'silent', 6)).toBe(false);
    expect(rotation.recordHeartbeat('b', 2, 'ready', 7)).toBe(false);
    expect(rotation.recordHeartbeat('b', 3, 'silent', 8)).toBe(false);
    expect(rotation.healthy).toBe(true);
    expect(rotation.recordHeartbeat('b', 4, 'silent', 9)).toBe(true);
    expect(rotation.healthy).toBe(false);
    expect(rotation.entries().map(({ state, sinceMs }) => [state, sinceMs])).toEqual([
      ['down', 5],
      ['down', 9],
    ]);
  });

  test('falls back for a while on a coordinator that has fallen silent, when none is healthy', () => {
    const rotation = rotationOf('a', 'b', 'never heard');
    for (const id of ['a', 'b']) rotation.recordHeartbeat(id, 0, 'ready', 1);
    for (let beat = 1; beat < 25; beat++)
      for (const id of ['a', 'never heard']) rotation.recordHeartbeat(id, beat, 'silent', 2);
    expect(turns(rotation, 2)).toEqual(['b', 'b']);
    rotation.recordHeartbeat('b', 24, 'refused', 3);
    expect(turns(rotation, 2)).toEqual(['a', 'a']);
    rotation.recordHeartbeat('a', 25, 'silent', 4);
    expect(rotation.next()).toBeUndefined();
  });

  test('takes a coordinator back with its first good answer', () => {
    const rotation = rotationOf('a');
    rotation.recordHeartbeat('a', 0, 'refused', 1);
    expect(rotation.recordHeartbeat('a', 1, 'ready', 2)).toBe(true);
    expect(rotation.next()?.id).toBe('a');
  });

  test('hands out those that wait for leaders only while none is ready', () => {
    const rotation = rotationOf('a', 'b');
    rotation.recordHeartbeat('a', 0, 'waiting', 1);
    rotation.recordHeartbeat('b', 0, 'unfit', 1);
    expect(turns(rotation, 2)).toEqual(['a', 'a']);
    rotation.recordHeartbeat('b', 1, 'ready', 2);
    expect(turns(rotation, 2)).toEqual(['b', 'b']);
  });

  test('ignores the outcome of a heartbeat that is older than the last recorded one', () => {
    const rotation = rotationOf('a');
    rotation.recordHeartbeat('a', 5, 'ready', 1);
    for (const outcome of ['silent', 'silent', 'refused'] as const)
      expect(rotation.recordHeartbeat('a', 4, outcome, 2)).toBe(false);
    expect(stateOf(rotation, 'a')).toBe('ready');
  });

  test('keeps what it knows when the map changes, but not of one that has moved or gone', () => {
    const rotation = rotationOf('a', 'b', 'c');
    for (const id of ['a', 'b', 'c']) rotation.recordHeartbeat(id, 0, 'ready', 1);
    rotation.setCoordinators([coordinator('a'), coordinator('b', 'elsewhere:1'), coordinator('d')], 9);
    expect(rotation.entries().map(({ id, state }) => [id, state])).toEqual([
      ['a', 'ready'],
      ['b', 'unknown'],
      ['d', 'unknown'],
    ]);
    expect(rotation.recordHeartbeat('c', 1, 'ready', 10)).toBe(false);
  });

  test('hands out exactly the coordinators in the best usable state, after any heartbeats', async () => {
    const anyOutcome = fc.constantFrom<HeartbeatOutcome>('ready', 'waiting', 'unfit', 'refused', 'silent');
    const anyBeat = fc.tuple(fc.constantFrom('a', 'b', 'c'), anyOutcome);
    await fc.assert(
      fc.property(fc.array(anyBeat, { maxLength: 40 }), (beats) => {
        const rotation = rotationOf('a', 'b', 'c');
        const model = new Map<string, { state: string; silences: number }>();
        beats.forEach(([id, outcome], beat) => {
          rotation.recordHeartbeat(id, beat, outcome, beat);
          const before = model.get(id) ?? { state: 'unknown', silences: 0 };
          const silences = outcome === 'silent' ? before.silences + 1 : 0;
          const good = outcome === 'ready' || outcome === 'waiting';
          const afterSilence = ['unknown', 'down'].includes(before.state) ? 'down' : 'stalled';
          const state =
            outcome === 'silent' ? (silences < 2 ? before.state : afterSilence) : good ? outcome : 'down';
          model.set(id, { state, silences });
        });
        const having = (state: string): string[] =>
          [...model].filter(([, one]) => one.state === state).map(([id]) => id);
        const best = ['ready', 'waiting', 'stalled'].map(having).find((ids) => ids.length > 0);
        const given = turns(rotation, 6).filter((id) => id !== undefined);
        expect(new Set(given)).toEqual(new Set(best));
      }),
      { seed: 1, numRuns: 200 },
    );
  });
});
