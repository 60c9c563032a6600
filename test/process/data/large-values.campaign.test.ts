/**
 * Large values are written while nodes crash and lose their disks. This combines what `large-values.test.ts` and the kill drill
 * prove. The test prints how long small requests wait meanwhile.
 *
 * `QUOIN_LARGE_MB`: megabytes in all, in values of 100 MB (`npm run campaign`).
 */
import { rmSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { computeSlot } from '../../../src/base/slots.js';
import { type Fleet, portOf, TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';
import { connectRealClient, type RealClient } from '../../support/processes/real-clients.js';

/** The groups as a node sees them. Without digests: nodes would read all that they hold. */
async function groupsOf(fleet: Fleet, node: string): Promise<Awaited<ReturnType<Fleet['groups']>>> {
  const answer = await fetch(`http://${fleet.node(node).http}/v1/cluster`);
  const { groups } = (await answer.json()) as { readonly groups: Awaited<ReturnType<Fleet['groups']>> };
  return groups;
}

/** Beside other campaigns a node may get a twentieth of the processors. */
const ELECTION_TIMEOUT = '20s';
const MEBIBYTE = 1024 * 1024;
const VALUE_BYTES = 100 * MEBIBYTE;
const VALUES = Math.ceil(Number(process.env.QUOIN_LARGE_MB ?? 300) / 100);
/** A busy machine with three nodes takes some seconds for a hundred megabytes, and a node that returns gets all of them. */
const LONG_MS = TIMEOUT_MS + VALUES * 30_000;

/** Writes values at one node after the other, each until it is there. */
class LargeWriter {
  readonly #fleet: Fleet;
  readonly #value = Buffer.alloc(VALUE_BYTES, 'v');
  #client: RealClient | undefined;
  #node: number;
  readonly rejections: string[] = [];

  constructor(fleet: Fleet, node: number) {
    this.#fleet = fleet;
    this.#node = node;
  }

  async write(key: string): Promise<void> {
    // Makes each value unique, so that a copy without its beginning or its end is detected.
    this.#value.write(key, 0);
    this.#value.write(key, VALUE_BYTES - key.length);
    await waitFor(`${key} to be written`, LONG_MS, async () => {
      try {
        this.#client ??= await connectRealClient('ioredis', portOf(this.#fleet.nodes[this.#node]!.resp));
        return await this.#client.call('SET', key, this.#value);
      } catch (error) {
        const message = error instanceof Error ? error.message : String(error);
        // Distinguishes the node's error replies from a connection that closed because the node died.
        if (/^[A-Z]{4,} /.test(message)) this.rejections.push(message);
        else {
          this.close();
          this.#node = (this.#node + 1) % this.#fleet.nodes.length;
        }
        return undefined;
      }
    });
  }

  close(): void {
    this.#client?.close();
    this.#client = undefined;
  }
}

/** Errors that a client retries: the write's outcome is unknown, or there was no leader for a while. */
const UNDECIDED = /^(UNKNOWN|TRYAGAIN|CLUSTERDOWN) /;

interface SmallUse {
  answers: number;
  repeats: number;
  longestMs: number;
}

/**
 * Writes and reads small values beside the large ones, in the group of a node that stays. Small requests are never refused for the
 * sake of large ones. Two nodes may be busy for longer than a request may take, while the third is away: then it
 * is tried again.
 */
async function useSmallKeys(fleet: Fleet, isOver: () => boolean): Promise<SmallUse> {
  const client = await connectRealClient('ioredis', portOf(fleet.node('n1').resp));
  const { slots = [] } = (await groupsOf(fleet, 'n1')).find(({ id }) => id === 1) ?? {};
  const keys = Array.from({ length: 300 }, (_, number) => `small ${number}`).filter((key) => {
    const slot = computeSlot(Buffer.from(key));
    return slots.some(({ from, to }) => slot >= from && slot <= to);
  });
  const use: SmallUse = { answers: 0, repeats: 0, longestMs: 0 };
  const ask = async (...words: string[]): Promise<unknown> => {
    const begunMs = performance.now();
    const answer = await waitFor(`an answer to ${words.join(' ')}`, LONG_MS, async () => {
      try {
        return { is: await client.call(...words) };
      } catch (error) {
        if (!(error instanceof Error) || !UNDECIDED.test(error.message)) return { error };
        use.repeats++;
        return undefined;
      }
    });
    if ('error' in answer) throw answer.error;
    use.longestMs = Math.max(use.longestMs, Math.round(performance.now() - begunMs));
    return answer.is;
  };
  while (!isOver()) {
    const key = keys[use.answers % keys.length]!;
    expect(await ask('SET', key, String(use.answers))).toBe('OK');
    expect(await ask('GET', key)).toBe(String(use.answers));
    use.answers++;
    // Leaves the processors to the nodes.
    await delay(20);
  }
  client.close();
  return use;
}

/** Waits until a returning node has applied what the others had committed when it came back. */
async function untilCaughtUp(fleet: Fleet, id: string): Promise<void> {
  const others = await groupsOf(fleet, 'n1');
  const commitOf = new Map(others.map(({ id: group, local }) => [group, local?.commitIndex ?? 0]));
  await waitFor(`${id} to have what the others had`, LONG_MS, async () => {
    const groups = await groupsOf(fleet, id);
    const isThere = groups.every(
      ({ id: group, local }) => local !== null && local.appliedIndex >= (commitOf.get(group) ?? 0),
    );
    return isThere ? true : undefined;
  });
}

/** The term in which a node leads its own group. */
async function termOfFirst(fleet: Fleet): Promise<number | undefined> {
  const own = (await groupsOf(fleet, 'n1')).find(({ id }) => id === 1);
  return own?.leader === 'n1' ? own.local?.term : undefined;
}

test(
  'large values are stored intact while one node crashes and another loses its disk',
  async () => {
    await withFleet({ keys: 'spread', cluster: { electionTimeout: ELECTION_TIMEOUT } }, async (fleet) => {
      const term = await waitFor('n1 to lead its group', TIMEOUT_MS, () => termOfFirst(fleet));
      // Every second one is in the same slot: that one holds more than any message.
      const keys = Array.from(
        { length: VALUES },
        (_, number) => `${number % 2 === 0 ? 'large' : '{one slot}'} ${String(number).padStart(4, '0')}`,
      );
      const writers = fleet.nodes.map((_, node) => new LargeWriter(fleet, node));
      let next = 0;
      const untilBegun = (count: number): Promise<true> =>
        waitFor(`${count} values`, LONG_MS, () => (next >= count ? true : undefined));
      const writing = Promise.all(
        writers.map(async (writer) => {
          while (next < keys.length) await writer.write(keys[next++]!);
        }),
      );
      const disturbing = (async () => {
        await untilBegun(VALUES / 3);
        await fleet.kill('n3');
        fleet.startNode('n3');
        await fleet.untilReady(['n3']);
        // Two of three may not be away at the same time.
        await untilCaughtUp(fleet, 'n3');
        await untilBegun((VALUES * 2) / 3);
        await fleet.kill('n2');
        rmSync(fleet.node('n2').dataDirectory, { recursive: true });
        fleet.startNode('n2');
      })();
      let isOver = false;
      const large = Promise.all([writing, disturbing]).finally(() => {
        isOver = true;
      });
      const begunMs = performance.now();
      const [small] = await Promise.all([useSmallKeys(fleet, () => isOver), large]);
      expect(small.answers).toBeGreaterThan(0);
      const rejections = writers.flatMap((writer) => writer.rejections);
      for (const writer of writers) writer.close();
      const isExpected = (message: string): boolean =>
        message.startsWith('OVERLOADED ') || UNDECIDED.test(message);
      expect(rejections.filter((message) => !isExpected(message))).toEqual([]);
      const writtenMs = performance.now();
      await waitFor('n2 to have everything back', LONG_MS, () => fleet.untilReady(['n2']).then(() => true));
      const refilledMs = performance.now();
      for (const { resp } of fleet.nodes) {
        const reader = await connectRealClient('ioredis', portOf(resp));
        for (const key of keys) {
          expect(await reader.call('STRLEN', key)).toBe(VALUE_BYTES);
          expect(await reader.call('GETRANGE', key, '0', String(key.length - 1))).toBe(key);
          expect(await reader.call('GETRANGE', key, String(-key.length), '-1')).toBe(key);
        }
        reader.close();
      }
      const seconds = (ms: number): string => (ms / 1000).toFixed(1);
      process.stdout.write(
        `${VALUES} values of ${VALUE_BYTES / MEBIBYTE} MiB written in ${seconds(writtenMs - begunMs)} s, ${rejections.length} times tried again; refilled ${seconds(refilledMs - writtenMs)} s later. ` +
          `Small requests: ${2 * small.answers} answered, the slowest after ${seconds(small.longestMs)} s, ${small.repeats} tried again. ` +
          `Term ${term} became ${await termOfFirst(fleet)}\n`,
      );
    });
  },
  2 * LONG_MS,
);
