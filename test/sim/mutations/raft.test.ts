/** Every planted bug of the linearizable buckets is caught. */
import { RAFT_MUTATIONS } from '../../../sim/mutations/index.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(RAFT_MUTATIONS);
