/** Every planted bug in the client's locks and scheduled jobs is caught. */
import { HELD_LOCK_MUTATIONS } from '../../../sim/mutations/application/locks.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(HELD_LOCK_MUTATIONS);
