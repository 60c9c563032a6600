/**
 * What any release has stored opens whole: the directories of killed clusters in each topology, a backup and an archive.
 * `test/support/stored` has what the recordings hold, and how they are made. No node runs beside one of another release.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { LAST_RELEASE } from '../../../bench/support/releases.js';
import { quoin } from '../../cli/memory-io.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { Fleet, TIMEOUT_MS } from '../../support/processes/fleet.js';
import {
  expectAppliedEntries,
  expectEqualReplicas,
  expectKeys,
  expectLowestLevel,
  expectMigration,
  expectNewWrites,
  expectPendingWrites,
  expectStructures,
  expectUnfinishedRestore,
  expectUser,
  raiseLevel,
  readAllKeys,
} from '../../support/stored/expectations.js';
import { assertKilledState } from '../../support/stored/killed-state.js';
import { assertFreedLog, configureLoneNode } from '../../support/stored/lone-node.js';
import {
  hasFeature,
  listTopologies,
  type Topology,
  unpackRecording,
} from '../../support/stored/recording.js';
import { configure, hasAppliedEntries, isEventual, NODES } from '../../support/stored/stored-cluster.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux', 'tar');

/** Each release is listed with the format and the level of its directories. */
const RELEASES = [
  { version: '0.1.0', format: 1, level: undefined },
  { version: '0.2.0', format: 1, level: undefined },
  { version: '0.3.0', format: 2, level: 1 },
  { version: '0.4.0', format: 2, level: 2 },
  { version: '0.5.0', format: 2, level: 3 },
  { version: '0.6.0', format: 2, level: 4 },
  { version: '0.7.0', format: 2, level: 5 },
  { version: '0.8.0', format: 2, level: 5 },
  { version: '0.9.0', format: 2, level: 5 },
  { version: '0.10.0', format: 2, level: 6 },
];

/** These have the format and the level of 0.9. */
const CAMPAIGN_RELEASES = ['0.7.0', '0.8.0'];

const findPosition = (version: string): number =>
  RELEASES.findIndex((release) => release.version === version);

/**
 * Outside a campaign, only the release from which users come has all topologies. The earlier ones take one in rotation.
 * A later one is this build itself, so it takes the quickest.
 */
function chooseTopologies(version: string): readonly Topology[] {
  const [all, position] = [listTopologies(version), findPosition(version)];
  if (IS_CAMPAIGN || version === LAST_RELEASE) return all;
  return position > findPosition(LAST_RELEASE) ? ['ring'] : [all[position % all.length]!];
}

async function prepareFleet(nodes: number): Promise<Fleet> {
  const fleet = await Fleet.prepare({ nodes });
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') process.stderr.write(`the nodes' output:\n${fleet.output()}\n`);
    await fleet.stop();
  });
  return fleet;
}

/** The nodes have other addresses than in their stored maps, and those of a ring are ready before they have found each other. */
async function startAll(fleet: Fleet): Promise<void> {
  for (const { id } of fleet.nodes) fleet.startNode(id);
  await fleet.untilReady();
  type View = { readonly nodes: readonly { readonly grpc: string; readonly connected: boolean }[] };
  const addresses = fleet.nodes.map(({ grpc }) => grpc).sort();
  for (const { id } of fleet.nodes) {
    const listConnected = async (): Promise<string[]> => {
      const { nodes } = await fleet.fetchJson<View>('/v1/cluster', id);
      return nodes.flatMap(({ grpc, connected }) => (connected ? grpc : [])).sort();
    };
    await expect.poll(listConnected, { timeout: TIMEOUT_MS, interval: 200 }).toEqual(addresses);
  }
}

describe.each(RELEASES.filter(({ version }) => IS_CAMPAIGN || !CAMPAIGN_RELEASES.includes(version)))(
  'release $version',
  ({ version, format, level }) => {
    test.each(chooseTopologies(version))(
      'the killed nodes of the topology %s keep all data, decide their uncommitted entries, and resume their migration',
      async (topology) => {
        const fleet = await prepareFleet(NODES.length);
        const manifest = unpackRecording(version, topology, fleet.directory);
        const identity = JSON.parse(
          readFileSync(join(fleet.node('n1').dataDirectory, 'node.json'), 'utf8'),
        ) as Record<string, unknown>;
        expect([manifest.version, identity.format, identity.level]).toEqual([version, format, level]);
        assertKilledState(fleet, manifest);

        configure({ fleet, ...manifest }, { stage: 'grown', quorum: { repairInterval: '1s' } });
        await startAll(fleet);
        await expectKeys(fleet, manifest);
        await expectLowestLevel(fleet);
        await expectMigration(fleet);
        await expectKeys(fleet, manifest);
        await expectPendingWrites(fleet, manifest);
        if (hasFeature(version, 'users')) await expectUser(fleet);
        if (hasAppliedEntries(manifest)) await expectAppliedEntries(fleet);
        if (topology === 'managed' && hasFeature(version, 'restore runs'))
          await expectUnfinishedRestore(fleet, manifest);
        if (topology === 'managed' && hasFeature(version, 'tables'))
          await expectStructures(fleet, version, ['early', 'late']);
        await raiseLevel(fleet);
        await expectNewWrites(fleet, manifest);
        await expectEqualReplicas(fleet);

        if (!IS_CAMPAIGN) return;
        // The logs now have entries of two releases.
        const content = await readAllKeys(fleet, manifest, manifest.content.late);
        await fleet.kill(...NODES);
        await startAll(fleet);
        expect(await readAllKeys(fleet, manifest, manifest.content.late)).toEqual(content);
      },
    );

    if (hasFeature(version, 'freed logs'))
      test('a lone node that has freed its log keeps all data, and takes new writes', async () => {
        const fleet = await prepareFleet(1);
        const manifest = unpackRecording(version, 'lone', fleet.directory);
        assertFreedLog(fleet);
        configureLoneNode(fleet, manifest.buckets);
        await startAll(fleet);
        await expectKeys(fleet, manifest);
        await expectNewWrites(fleet, manifest);
      });

    if (hasFeature(version, 'backups'))
      test('a backup and an archive are restored with all keys, also to a point in time', async () => {
        const fleet = await prepareFleet(1);
        const folder = createTestDirectory();
        const manifest = unpackRecording(version, 'managed', folder);
        await startAll(fleet);
        const restore = async (name: string, ...words: readonly string[]) => {
          const url = `redis://${fleet.node('n1').resp}`;
          const { code, err } = await quoin(['restore', join(folder, name), ...words, '--url', url]);
          expect(code, err).toBe(0);
          return await readAllKeys(fleet, manifest);
        };
        const { early } = manifest.content;
        const { moment, content } = manifest.archived!;
        expect(await restore('backup.quoin')).toEqual(early);
        expect(await restore('archive', '--replace', '--at', moment)).toEqual(content);
        // An archive has eventual buckets only in its full copies.
        const eventual = Object.entries(content).filter(([bucket]) => isEventual(manifest, bucket));
        expect(await restore('archive', '--replace')).toEqual({ ...early, ...Object.fromEntries(eventual) });
        if (hasFeature(version, 'tables')) await expectStructures(fleet, version, ['early']);
      });
  },
);
