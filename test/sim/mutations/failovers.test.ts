/** Every planted bug in the failover of Redis clients is caught. */
import { FAILOVER_MUTATIONS } from '../../../sim/mutations/serving/failovers.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(FAILOVER_MUTATIONS);
