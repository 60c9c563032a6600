/** Every planted bug in tables is caught. */
import { TABLE_MUTATIONS } from '../../../sim/mutations/application/tables.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(TABLE_MUTATIONS);
