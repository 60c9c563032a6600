/** Planted bugs in watches. */
import { FeedSource } from '../../src/services/watch/feed-source.js';
import { ChangeFeed } from '../../src/store/feed/change-feed.js';
import { ChangeHistory } from '../../src/store/feed/change-history.js';
import { StoredHistory } from '../../src/store/feed/stored-history.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import { IDLE, withoutSlowFaults } from './focus.js';
import type { Mutation } from './mutation.js';
import { isolateEach } from './scenarios.js';

const WATCHED: Focus = {
  watchClients: 4,
  counterClients: 6,
  registerClients: 3,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  electionTimeoutMs: 300,
  heartbeatIntervalMs: 60,
  downMeanMs: 200,
  thinkMeanMs: 10,
  healOnlyMajority: false,
  lastingFault: 'none',
};

/** Slots move and the histories are tiny, but no member loses changes. So every reset is a violation. */
const NEVER_RESET: Focus = {
  ...WATCHED,
  partitionEveryMs: 0,
  brokenLinkEveryMs: 0,
  pauseEveryMs: 0,
  diskStallEveryMs: 0,
  exchangeEveryMs: 0,
  replication: 'raft',
  crashEveryMs: 0,
  awayEveryMs: 0,
  wipeWithinMs: 0,
  misplaceEveryMs: 0,
  rotEveryMs: 0,
  updateEveryMs: 0,
  replaceNodesEveryMs: 0,
  moveSlotsEveryMs: 300,
  limits: { maxChangeHistoryBytes: 1024 },
};

export const WATCH_MUTATIONS: readonly Mutation[] = [
  {
    name: 'watch-resets-in-a-burst',
    sentence: 'A history drops changes beyond its limit although a watcher is about to read them.',
    checker: 'watch resets',
    focus: withoutSlowFaults(NEVER_RESET),
    apply: () => patchMethod(ChangeHistory.prototype, 'retainAbove', () => () => {}),
  },
  {
    name: 'watch-loses-changes-at-failover',
    sentence: 'A member that lacks some changes after a position continues with those that it has.',
    checker: 'watches',
    focus: { ...WATCHED, crashEveryMs: 300, leaderBias: 1 },
    firstSeed: 2,
    apply: () =>
      patchMethod(
        ChangeFeed.prototype,
        'read',
        (original) =>
          function (this: ChangeFeed, bucketId, position, maxBytes) {
            const read = original.call(this, bucketId, position, maxBytes);
            return read === 'gone' ? this.end() : read;
          },
      ),
  },
  {
    name: 'watch-ignores-gaps-in-stored-history',
    sentence: 'The history on disk goes on when the replica has got the state of another one.',
    checker: 'watches',
    focus: {
      ...WATCHED,
      historyBytes: 2 ** 24,
      crashEveryMs: 500,
      downMeanMs: 1500,
      checkpointIntervalMs: 500,
      limits: { retainedLogEntries: 0 },
    },
    firstSeed: 34,
    steps: 30_000,
    apply: () => patchMethod(StoredHistory.prototype, 'restart', () => () => {}),
  },
  {
    name: 'watch-ignores-moved-slots',
    sentence: 'The changes of a moved slot do not wait for those of its former group.',
    checker: 'watches',
    focus: { ...IDLE, watchClients: 6, counterClients: 6, moveSlotsEveryMs: 100 },
    nodes: 3,
    scenario: isolateEach(800),
    apply: () => patchMethod(ChangeFeed.prototype, 'slotsImported', () => () => {}),
  },
  {
    name: 'watch-trusts-old-leaders',
    sentence: 'A member reports a watch as current without checking whether others are ahead.',
    checker: 'watches',
    focus: { ...IDLE, watchClients: 6, counterClients: 6, clientTimeoutMs: 100 },
    nodes: 3,
    scenario: isolateEach(800),
    apply: () =>
      patchMethod(
        FeedSource.prototype,
        'handleRequest',
        (original) =>
          function (this: FeedSource, from, logNumber, request, nowMs, respond) {
            original.call(this, from, logNumber, { ...request, wantsSync: false }, nowMs, respond);
          },
      ),
  },
  {
    name: 'watch-ignores-terms',
    sentence: 'A position stays valid when a new primary lacks the end of the log.',
    checker: 'watches',
    focus: { ...WATCHED, replication: 'primary', crashEveryMs: 300, partitionEveryMs: 500, leaderBias: 1 },
    firstSeed: 5,
    apply: () =>
      patchMethod(
        ChangeFeed.prototype,
        'noteTerm',
        (original) =>
          function (this: ChangeFeed) {
            original.call(this, 1);
          },
      ),
  },
];
