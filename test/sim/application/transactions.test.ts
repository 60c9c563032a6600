/** Every planted bug in the client's transactions is caught. */
import { TRANSACTION_MUTATIONS } from '../../../sim/mutations/application/transactions.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(TRANSACTION_MUTATIONS);
