/** Planted bugs of Mencius are caught in whole clusters. `test/protocol/mencius` seeks all of them in single groups, at less cost. */
import { MENCIUS_MUTATIONS } from '../../../sim/mutations/mencius.js';
import { variants } from '../../support/effort.js';
import { describeCatching } from '../planted-bugs.js';

/** This bug needs an old proposal that arrives after all members have answered the damaged one. Random faults of clusters do not find it. */
const NEEDS_LATE_MESSAGE = 'damaged-logs-vote';

describeCatching(variants(MENCIUS_MUTATIONS.filter(({ name }) => name !== NEEDS_LATE_MESSAGE)));
