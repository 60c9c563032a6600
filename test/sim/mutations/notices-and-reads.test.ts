import { NOTICE_MUTATIONS } from '../../../sim/mutations/serving/notices.js';
import { READ_ORDER_MUTATIONS } from '../../../sim/mutations/serving/read-order.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching([...NOTICE_MUTATIONS, ...READ_ORDER_MUTATIONS]);
