/** Planted bugs that a fault must not excuse are caught. */
import { EXCUSE_MUTATIONS } from '../../../sim/mutations/excuses.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(EXCUSE_MUTATIONS);
