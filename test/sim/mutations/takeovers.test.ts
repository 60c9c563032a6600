/** Every planted bug in the manual failover of shards is caught. */
import { TAKEOVER_MUTATIONS } from '../../../sim/mutations/serving/takeovers.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(TAKEOVER_MUTATIONS);
