/** The planted bug of full disks is caught. */
import { FULL_DISK_MUTATIONS } from '../../../sim/mutations/full-disk.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(FULL_DISK_MUTATIONS);
