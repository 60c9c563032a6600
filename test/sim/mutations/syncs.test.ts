import { SYNC_MUTATIONS } from '../../../sim/mutations/serving/syncs.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(SYNC_MUTATIONS);
