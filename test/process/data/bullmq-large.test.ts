/** BullMQ and Bull with queues whose scripts handle many jobs at once. The campaign has three nodes with TLS between them. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startProcess } from '../../../bench/support/processes.js';
import { installPackages, PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { TestAuthority } from '../../support/certificates.js';
import { IS_CAMPAIGN, variants } from '../../support/effort.js';
import { Fleet, LONG_ELECTION_TIMEOUT } from '../../support/processes/fleet.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-packages');

const TIMEOUT_MS = 1_800_000;

async function startFleet(): Promise<Fleet> {
  const authority = new TestAuthority();
  onTestFinished(() => authority.remove());
  const fleet = await Fleet.prepare(
    IS_CAMPAIGN ? { hasElections: true } : { nodes: 1, cluster: { electionTimeout: LONG_ELECTION_TIMEOUT } },
  );
  onTestFinished(() => fleet.stop());
  for (const { id } of fleet.nodes) {
    const tls = JSON.stringify({ ...authority.node(id), optional: true });
    fleet.startNode(id, { words: ['--set', `security.tls=${tls}`] });
  }
  await fleet.untilReady();
  await fleet.untilPreferredLeaders();
  return fleet;
}

test.each(variants(['bullmq', 'bullmq-5']))(
  'scripts of %s succeed with thousands of jobs, or one very large job',
  async (name) => {
    await installPackages();
    const fleet = await startFleet();
    const terms = await fleet.listTerms();
    const args = [join(PACKAGES_FOLDER, 'run-bullmq-large.mjs'), `redis://${fleet.node('n1').resp}/0`];
    const program = await startProcess(process.execPath, args, { environment: { BULLMQ_PACKAGE: name } });
    onTestFinished(() => program.stop());
    expect(await program.exited, program.output()).toBe(0);
    process.stdout.write(program.output());
    // Only the campaign's queues are large enough to block a leader for longer than an election timeout.
    if (IS_CAMPAIGN) expect(await fleet.listTerms(), fleet.output()).toEqual(terms);
  },
  TIMEOUT_MS,
);
