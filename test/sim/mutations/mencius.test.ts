/** Planted bugs of Mencius are caught in whole clusters. `test/protocol/mencius` seeks all of them in single groups, at less cost. */
import { MENCIUS_MUTATIONS } from '../../../sim/mutations/mencius.js';
import { variants } from '../../support/effort.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(variants(MENCIUS_MUTATIONS));
