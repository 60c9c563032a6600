/** Every planted bug of watches is caught. */
import { WATCH_MUTATIONS } from '../../../sim/mutations/watch.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(WATCH_MUTATIONS);
