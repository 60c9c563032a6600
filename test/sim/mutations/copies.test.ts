/** Every planted bug that gives up a copy too early is caught. */
import { COPY_MUTATIONS } from '../../../sim/mutations/copies.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(COPY_MUTATIONS);
