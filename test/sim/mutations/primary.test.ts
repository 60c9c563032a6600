/** Every planted bug of buckets with a primary is caught. */
import { PRIMARY_MUTATIONS } from '../../../sim/mutations/primary.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(PRIMARY_MUTATIONS);
