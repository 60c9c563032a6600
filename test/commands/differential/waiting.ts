/** Arguments for blocking pops. */
import type { Word } from '../../support/nodes/test-machine.js';
import { LIST_MAKERS, SORTED_SET_MAKERS } from './collections.js';
import { keys, type Makers, one, type Pick, twoKeys } from './words.js';

const ODD_TIMEOUTS = ['-1', '-0', '-0.0001', 'x', '', ' 1', 'nan', 'inf', '1e30', '0x10'];

const timeout = (pick: Pick): Word => one(pick, pick(4) === 0 ? ODD_TIMEOUTS : ['0', '0.5']);
const keysAndTimeout = (pick: Pick): Word[] => [...keys(pick), timeout(pick)];

export const WAITING_MAKERS: Makers = {
  blpop: keysAndTimeout,
  brpop: keysAndTimeout,
  blmove: (pick) => [...LIST_MAKERS.lmove!(pick), timeout(pick)],
  brpoplpush: (pick) => [...twoKeys(pick), timeout(pick)],
  blmpop: (pick) => [timeout(pick), ...LIST_MAKERS.lmpop!(pick)],
  bzpopmin: keysAndTimeout,
  bzpopmax: keysAndTimeout,
  bzmpop: (pick) => [timeout(pick), ...SORTED_SET_MAKERS.zmpop!(pick)],
};
