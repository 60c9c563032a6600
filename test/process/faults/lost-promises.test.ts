/**
 * Real nodes whose data directories were cut, or replaced by older or equal copies: no write that was acknowledged is lost, and
 * copies that are as new as the nodes were open.
 */
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { campaignTest } from '../../support/campaign-test.js';
import { Fleet, SLOW_ELECTIONS, TIMEOUT_MS } from '../../support/processes/fleet.js';

let fleet: Fleet;

beforeAll(async () => {
  fleet = await Fleet.start({ cluster: SLOW_ELECTIONS });
});

afterAll(async () => {
  await fleet.stop();
});

async function put(node: string, value: string): Promise<void> {
  const url = `http://${fleet.node(node).http}/v1/kv/default/key`;
  await waitFor(`${node} to take a write`, TIMEOUT_MS, async () => {
    const { status } = await fetch(url, { method: 'PUT', body: value });
    return status === 204 ? true : undefined;
  });
}

async function get(node: string): Promise<string> {
  const answer = await fetch(`http://${fleet.node(node).http}/v1/kv/default/key`);
  expect(answer.status).toBe(200);
  return await answer.text();
}

/** Starts a node that refuses to run, and returns its last line on stderr. */
async function rejection(node: string): Promise<string> {
  const process = fleet.startNode(node);
  expect(await process.end()).toEqual({ code: 1, signal: null });
  return process.stderr.trimEnd().split('\n').at(-1) ?? '';
}

const directoryOf = (node: string): string => fleet.node(node).dataDirectory;
const asideOf = (node: string): string => join(fleet.directory, `aside-${node}`);

/** Replaces a directory with its copy: different files with the same contents. */
function putBack(node: string): void {
  rmSync(directoryOf(node), { recursive: true });
  cpSync(asideOf(node), directoryOf(node), { recursive: true });
}

// `test/recovery/log-repair.virtual.test.ts` repairs logs in virtual time.
campaignTest(
  'a node with a truncated log waits for all peers that may have the rest, and recovers it',
  async () => {
    await fleet.kill('n3');
    await put('n1', 'acknowledged by two');
    await fleet.kill('n2');
    const log = join(directoryOf('n2'), 'log');
    const path = join(log, readdirSync(log).sort().at(-1)!);
    // The written bytes are followed by zeros.
    const writtenBytes = readFileSync(path).findLastIndex((byte) => byte !== 0) + 1;
    truncateSync(path, Math.floor(writtenBytes / 2));
    const process = fleet.startNode('n2');
    await waitFor('n2 to wait for n3', TIMEOUT_MS, () =>
      Promise.resolve(/"waitsFor":\["n3"\]/.test(process.stdout + process.stderr) ? true : undefined),
    );
    fleet.startNode('n3');
    await fleet.untilReady();
    expect(await get('n3')).toBe('acknowledged by two');
    expect(await get('n2')).toBe('acknowledged by two');
  },
);

// `test/node/membership/rollback-check.test.ts` proves this in virtual time.
campaignTest(
  'a stale copy of a member is rejected, and its newest directory opens after a move',
  async () => {
    await fleet.kill('n2');
    cpSync(directoryOf('n2'), asideOf('n2'), { recursive: true });
    fleet.startNode('n2');
    await fleet.untilReady();
    await fleet.kill('n3');
    await put('n1', 'newer than the copy');
    await fleet.kill('n2');
    const newest = join(fleet.directory, 'newest');
    renameSync(directoryOf('n2'), newest);
    cpSync(asideOf('n2'), directoryOf('n2'), { recursive: true });
    expect(await rejection('n2')).toMatch(/LOST_DISK.*n1 says: this node has started in a newer copy/);
    rmSync(directoryOf('n2'), { recursive: true });
    renameSync(newest, directoryOf('n2'));
    // It is not a copy: no other node need confirm it while n3 is away.
    fleet.startNode('n2');
    await fleet.untilReady(['n1', 'n2']);
    expect(await get('n2')).toBe('newer than the copy');
    fleet.startNode('n3');
    await fleet.untilReady();
    rmSync(asideOf('n2'), { recursive: true });
  },
);

test('copies of all members start once all are up, and name the missing ones until then', async () => {
  await put('n1', 'copied');
  await fleet.kill('n1', 'n2', 'n3');
  for (const node of ['n1', 'n2', 'n3']) {
    cpSync(directoryOf(node), asideOf(node), { recursive: true });
    putBack(node);
  }
  fleet.startNode('n1');
  fleet.startNode('n2');
  const detail = await waitFor('n1 to wait for n3 alone', TIMEOUT_MS, async () => {
    const answer = await fetch(`http://${fleet.node('n1').http}/readyz`);
    const problem = (await answer.json()) as { readonly detail?: string };
    return problem.detail?.includes('waiting for n3') === true ? problem.detail : undefined;
  });
  expect(detail).toContain('this data directory is a copy');
  fleet.startNode('n3');
  await fleet.untilReady();
  expect(await get('n2')).toBe('copied');
});
