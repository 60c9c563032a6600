/** All planted bugs that tours find. */
import type { Mutation } from '../../mutation.js';
import { JOB_TOUR_MUTATIONS } from './jobs.js';
import { LOCK_TOUR_MUTATIONS } from './locks.js';
import { TABLE_TOUR_MUTATIONS } from './tables.js';
import { TRANSACTION_TOUR_MUTATIONS } from './transactions.js';

export const TOUR_MUTATIONS: readonly Mutation[] = [
  ...TABLE_TOUR_MUTATIONS,
  ...TRANSACTION_TOUR_MUTATIONS,
  ...JOB_TOUR_MUTATIONS,
  ...LOCK_TOUR_MUTATIONS,
];
