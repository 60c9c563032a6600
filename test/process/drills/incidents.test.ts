/** The drills excuse a closed connection or a repeated write only for the causes that the manual names. */
import { expect, test } from 'vitest';
import { type Incident, Incidents, isBlind } from '../../support/drills/incidents.js';

const ABSENT = 'the node was absent, and closes the Redis connections';
const QUEUE_EMPTIED = 'the node has emptied its accept queue';
const CUT_OFF = 'the node reaches no majority of a group';
const IN_CONTACT = 'the node reaches a majority of all groups again';

test.each<[string, Record<number, string>, string]>([
  ['has logged nothing', {}, 'needless'],
  ['was absent before the client connected', { 8: ABSENT, 9: QUEUE_EMPTIED }, 'needless'],
  ['was absent or cut off afterwards', { 23: ABSENT, 24: CUT_OFF }, 'needless'],
  ['was cut off before the client connected', { 5: CUT_OFF, 6: IN_CONTACT }, 'needless'],
  ['was absent', { 21: ABSENT }, 'ordered'],
  ['emptied its accept queue after the client connected', { 9: ABSENT, 11: QUEUE_EMPTIED }, 'ordered'],
  ['was cut off before the request', { 11: CUT_OFF, 12: IN_CONTACT }, 'ordered'],
  ['was cut off during the request', { 11: CUT_OFF, 21: IN_CONTACT }, 'blind'],
  ['is cut off again', { 3: CUT_OFF, 4: IN_CONTACT, 5: CUT_OFF }, 'blind'],
])('the drill classifies a connection close by a node that %s', (_name, messagesBySecond, verdict) => {
  const stderr = Object.entries(messagesBySecond)
    .map(([second, msg]) => JSON.stringify({ time: new Date(1000 * Number(second)), msg }))
    .join('\n');
  const times = { connectedAtMs: 10_000, waitedSinceMs: 20_000, atMs: 22_000 };
  const incident: Incident = {
    description: 'closed',
    process: { terminatedAtMs: Infinity, stderr },
    ...times,
  };
  const incidents = new Incidents();
  incidents.noteClose(incident);
  if (verdict === 'needless') expect(() => incidents.check()).toThrow('without a cause');
  else incidents.check();
  expect(isBlind(incident)).toBe(verdict === 'blind');
});
