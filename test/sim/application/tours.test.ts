/** Every planted bug that a tour must find is caught. */
import { TOUR_MUTATIONS } from '../../../sim/mutations/application/tours/index.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(TOUR_MUTATIONS);
