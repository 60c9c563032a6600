/** Every planted bug of the reads that a follower and its leader confirm is caught. */
import { PAIR_READ_MUTATIONS } from '../../../sim/mutations/pair-reads.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(PAIR_READ_MUTATIONS);
