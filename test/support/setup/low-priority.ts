/** Runs before each file of the virtual tier, so that tests in real time get a processor first and keep their deadlines. */
import { constants, getPriority, setPriority } from 'node:os';

const { PRIORITY_BELOW_NORMAL } = constants.priority;

// A greater number is a lower priority, and only root may raise its priority.
if (getPriority() < PRIORITY_BELOW_NORMAL) setPriority(PRIORITY_BELOW_NORMAL);
