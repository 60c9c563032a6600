import { STORE_MUTATIONS } from '../../../sim/mutations/store.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(STORE_MUTATIONS);
