import { LOG_MUTATIONS } from '../../../sim/mutations/wal.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(LOG_MUTATIONS);
