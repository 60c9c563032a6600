/** `npm run levels:record [LEVEL]`: records what a level has, by default the highest one. It is run when that level is released. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { HIGHEST_LEVEL } from '../src/base/levels.js';
import { contentsOf, RECORDS } from './levels/level-contents.js';

const level = Number(process.argv[2] ?? HIGHEST_LEVEL);
if (!Number.isInteger(level) || level < 1 || level > HIGHEST_LEVEL)
  throw new RangeError(`the level must be an integer from 1 to ${HIGHEST_LEVEL}`);
const path = join(RECORDS, `level-${level}.txt`);
writeFileSync(path, `${contentsOf(level).join('\n')}\n`);
process.stdout.write(`${path}\n`);
// The run of a lower level stays as its own release has recorded it.
if (level === HIGHEST_LEVEL) await import('../test/levels/record-run.js');
