/** Redraws the display periodically on the terminal's alternate screen, and restores the terminal afterwards. */
import { asError } from '../../base/errors.js';
import type { CliIo, TerminalSize } from '../io.js';
import { COLOURED_MARKS, type Marks, PLAIN_MARKS } from './render.js';

/** What `quoin top` shows. */
export interface TopView {
  /** Why the latest update failed, or the empty string if it succeeded. */
  failure: string;
  update(): Promise<void>;
  draw(size: TerminalSize, marks: Marks): string[];
}

/** Escape sequences that enter the alternate screen and hide the cursor, and that undo both. */
const ENTER = '\u001b[?1049h\u001b[?25l';
const LEAVE = '\u001b[?25h\u001b[?1049l';
const TO_TOP = '\u001b[H';
const CLEAR_REST_OF_LINE = '\u001b[K';
const CLEAR_BELOW = '\u001b[J';

/** Resolves when the command is asked to stop. */
export async function showUntilStopped(
  io: CliIo,
  sizeNow: () => TerminalSize,
  view: TopView,
  everyMs: number,
): Promise<void> {
  const marks = (io.environment.NO_COLOR ?? '') === '' ? COLOURED_MARKS : PLAIN_MARKS;
  let isStopped = false;
  let stop = (): void => undefined;
  const stopped = new Promise<void>((resolve) => {
    stop = resolve;
  });
  const forgetSignals = io.onStop(() => {
    isStopped = true;
    stop();
  });
  const pause = (): Promise<void> => {
    let timer: NodeJS.Timeout | undefined;
    const over = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, everyMs);
    });
    return Promise.race([over, stopped]).finally(() => clearTimeout(timer));
  };
  io.stdout.write(ENTER);
  try {
    while (!isStopped) {
      const lines = view.draw(sizeNow(), marks);
      io.stdout.write(`${TO_TOP}${lines.join(`${CLEAR_REST_OF_LINE}\n`)}${CLEAR_REST_OF_LINE}${CLEAR_BELOW}`);
      await pause();
      if (isStopped) break;
      const updated = view.update().then(
        () => '',
        (error: unknown) => asError(error).message,
      );
      view.failure = (await Promise.race([updated, stopped])) ?? '';
    }
  } finally {
    io.stdout.write(LEAVE);
    forgetSignals();
  }
}
