import { INVARIANT_MUTATIONS } from '../../../sim/mutations/serving/invariants.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(INVARIANT_MUTATIONS);
