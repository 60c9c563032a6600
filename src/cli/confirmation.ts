/** Confirmation prompts before actions that are hard to undo. */
import { confirm, isCancel } from '@clack/prompts';
import type { CliIo } from './io.js';

/** Returns whether the user can be prompted. A prompt needs a terminal for input and output, and must not mix with JSON. */
export function canAsk(io: CliIo, json: boolean | undefined): boolean {
  return io.interactive && process.stdin.isTTY && json !== true;
}

/** Prompts for confirmation. Returns false if the user declines or presses Ctrl-C. */
export async function agreed(question: string): Promise<boolean> {
  const answer = await confirm({ message: question, initialValue: false });
  return !isCancel(answer) && answer;
}
