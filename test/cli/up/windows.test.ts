/** The commands that manage processes say that they cannot on Windows. */
import { expect, onTestFinished, test } from 'vitest';
import { quoin } from '../memory-io.js';

test.each(['ps', 'stop', 'restart'])('quoin %s is refused, instead of finding nothing', async (command) => {
  const args = [command, '--dir', 'no-such-cluster'];
  // The first run loads the command's modules, some of which depend on the platform.
  expect((await quoin(args)).err).not.toContain('Windows');
  const { platform } = process;
  Object.defineProperty(process, 'platform', { value: 'win32' });
  onTestFinished(() => void Object.defineProperty(process, 'platform', { value: platform }));
  expect((await quoin(args)).err).toContain('on Windows');
});
