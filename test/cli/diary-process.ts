/** A process that logs the events it receives to a file, and exits when it is asked to stop. */
import { appendFileSync, openSync } from 'node:fs';
import { onStop } from '../../src/cli/start/stopping.js';

// The file is opened once, so that a late signal does not create it again while the test removes its folder.
const diary = openSync(process.env.DIARY!, 'a');
const say = (text: string | number): void => appendFileSync(diary, `${text} `);
const forget = onStop(process.ppid, process.env, () => {
  forget();
  say('stopped');
  clearInterval(work);
});
process.on('SIGHUP', () => say('hung-up'));
const work = setInterval(() => {}, 1000);
say(process.pid);
