/**
 * The scripts in `scripts/`: what is written there is what must happen. After a deliberate change run with
 * UPDATE_SCRIPTS=1 and read the difference.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { testCaughtBugs } from '../../support/caught-bugs.js';
import { runScript } from './script-runner.js';

const FOLDER = new URL('./scripts/', import.meta.url);
/** Each script is updated only by its first run, because later runs have a planted bug. */
const outdated = new Set(process.env.UPDATE_SCRIPTS === '1' ? readdirSync(FOLDER) : []);

describe('scripted interactions', () => {
  for (const file of readdirSync(FOLDER).sort()) {
    it(`match the recorded output: ${file.replace('.txt', '').replaceAll('-', ' ')}`, () => {
      const path = new URL(file, FOLDER);
      const text = readFileSync(path, 'utf8');
      const actual = runScript(text);
      if (outdated.delete(file)) writeFileSync(path, actual);
      else expect(actual).toBe(text);
    });
  }
});

testCaughtBugs({
  'promises-before-sync': 'promises wait for the disk',
  'leader-counts-itself-unsynced': 'promises wait for the disk',
  'votes-after-power-loss': 'power loss of most',
  'members-without-joint-phase': 'members change undone',
  'reads-without-barrier': 'linearizable reads',
  'leader-never-beats': 'lost appends',
});
