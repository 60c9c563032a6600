/** Confirmation prompts before actions that are hard to undo. */
import { confirm, isCancel } from '@clack/prompts';
import type { CliIo } from './io.js';

/** Returns whether the user can be prompted. A prompt needs a terminal for input and output, and must not mix with JSON. */
export function canPrompt(io: CliIo, json: boolean | undefined): boolean {
  return io.interactive && process.stdin.isTTY && json !== true;
}

/** Prompts for confirmation. Returns false if the user declines or presses Ctrl-C. */
export async function promptToConfirm(message: string): Promise<boolean> {
  const choice = await confirm({ message, initialValue: false });
  return !isCancel(choice) && choice;
}
