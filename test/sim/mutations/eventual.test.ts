/** Every planted bug of the eventual buckets is caught. */
import { MEMBER_MUTATIONS } from '../../../sim/mutations/chord-members.js';
import { EVENTUAL_MUTATIONS } from '../../../sim/mutations/eventual.js';
import { REPLICA_MUTATIONS } from '../../../sim/mutations/replicas.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching([...EVENTUAL_MUTATIONS, ...REPLICA_MUTATIONS, ...MEMBER_MUTATIONS]);
