/** Every planted bug in queues of jobs is caught. */
import { JOB_MUTATIONS } from '../../../sim/mutations/application/jobs.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(JOB_MUTATIONS);
