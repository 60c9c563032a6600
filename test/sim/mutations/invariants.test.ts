import { INVARIANT_MUTATIONS } from '../../../sim/mutations/invariants.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(INVARIANT_MUTATIONS);
