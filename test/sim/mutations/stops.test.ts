import { STOP_MUTATIONS } from '../../../sim/mutations/serving/stops.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(STOP_MUTATIONS);
