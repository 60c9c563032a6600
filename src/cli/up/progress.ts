/** Shows the progress of long operations: one line that is redrawn on a terminal, an occasional line elsewhere, and nothing with JSON. */
import { type CliIo, type Output, printLine } from '../io.js';

export interface ProgressLine {
  /** Sets the text for the current step. */
  update(text: string): void;
  /** Clears the progress line, so that a line of output can be printed. */
  clear(): void;
  /** Ends the progress, and clears the line that was redrawn. */
  end(): void;
}

const FRAMES = ['|', '/', '-', '\\'];
const FRAME_MS = 120;
const CLEAR_LINE = '\r\u001b[K';
/** Output that is not a terminal gets at most one progress line in this interval. */
export const LOGGED_EVERY_MS = 10_000;

/** The spinner of `@clack/prompts` would read standard input, and end the process with code 0 at Ctrl-C. */
class DrawnLine implements ProgressLine {
  readonly #output: Output;
  readonly #timer = setInterval(() => this.#draw(), FRAME_MS);
  #frame = 0;
  #text = '';

  constructor(output: Output) {
    this.#output = output;
  }

  update(text: string): void {
    this.#text = text;
    this.#draw();
  }

  clear(): void {
    this.#output.write(CLEAR_LINE);
  }

  end(): void {
    clearInterval(this.#timer);
    this.clear();
  }

  #draw(): void {
    this.#output.write(`${CLEAR_LINE}${FRAMES[this.#frame++ % FRAMES.length]} ${this.#text}`);
  }
}

/** Prints the first text at once, and then at most one text per interval: the latest, if it has changed. */
class LoggedLines implements ProgressLine {
  readonly #output: Output;
  #pause: NodeJS.Timeout | undefined;
  #printed = '';
  #latest = '';

  constructor(output: Output) {
    this.#output = output;
  }

  update(text: string): void {
    this.#latest = text;
    if (this.#pause === undefined) this.#print();
  }

  clear(): void {}

  end(): void {
    clearTimeout(this.#pause);
  }

  #print(): void {
    this.#pause = undefined;
    if (this.#latest === this.#printed) return;
    this.#printed = this.#latest;
    printLine(this.#output, this.#printed);
    this.#pause = setTimeout(() => this.#print(), LOGGED_EVERY_MS);
  }
}

export function startProgress(io: CliIo, quiet: boolean): ProgressLine {
  if (quiet) return { update: () => undefined, clear: () => undefined, end: () => undefined };
  return io.interactive ? new DrawnLine(io.stdout) : new LoggedLines(io.stdout);
}
