import { expect, test } from 'vitest';
import { QuoinError } from '../../../src/base/errors.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { Admissions } from '../../../src/topology/managed/admissions.js';
import { describeNode } from '../../support/fakes/fake-node.js';
import { helloOf } from '../../support/fakes/hub.js';
import { manualEnv } from '../../support/fakes/manual-env.js';

test.each([
  ['the cluster decides so', new QuoinError('NODE_EXISTS', 'there is such a node'), 'there is such a node'],
  ['no node can decide', new QuoinError('NO_LEADER', 'no leader'), undefined],
  ['the decision was not heard of', new QuoinError('OUTCOME_UNKNOWN', 'not confirmed in time'), undefined],
])('a node is refused when %s, and otherwise asks again', async (_when, error, reason) => {
  let count = 0;
  const addNode = (): Promise<never> => {
    count++;
    return Promise.reject(error);
  };
  const peers = { silentMs: () => 0, keepsLinkTo: () => true, probe: () => {}, introduce: () => {} };
  const host = { env: manualEnv(), known: { current: undefined }, peers, logger: SILENT_LOGGER };
  const admissions = new Admissions(
    host,
    { addNode, removeNode: () => Promise.reject(new Error('unused')) },
    { reach: () => Promise.resolve() },
    [],
  );
  for (let time = 1; time <= 2; time++) {
    admissions.consider(helloOf('n4', { map: '', node: describeNode('n4') }));
    await new Promise((resolve) => setImmediate(resolve));
    expect([count, admissions.getRejection('n4')?.reason]).toEqual([time, reason]);
  }
});
