/** Runs Node.js on a loop disk under `strace`, and checks the order of its syncs while it runs. */
import { closeSync, openSync, readFileSync } from 'node:fs';
import { type RunningProcess, startProcess } from '../../../bench/support/processes.js';
import type { LoopDisk } from './loop-disk.js';
import { SyncOrder, TRACED_CALLS } from './sync-order.js';

/** Each sync waits this long before it begins, so that a cut finds work in progress, and a step that does not wait overtakes it. */
const SYNC_DELAY = '5ms';

let traces = 0;

export class TracedProcess {
  readonly process: RunningProcess;
  readonly order: SyncOrder;
  hasEnded = false;
  readonly #descriptor: number;
  #partialLine = '';

  private constructor(running: RunningProcess, order: SyncOrder, descriptor: number) {
    this.process = running;
    this.order = order;
    this.#descriptor = descriptor;
    void running.exited.then(() => {
      this.hasEnded = true;
    });
  }

  /** The process writes below `root`. */
  static async start(
    disk: LoopDisk,
    root: string,
    args: readonly string[],
    defersSyncs = false,
  ): Promise<TracedProcess> {
    const path = `${disk.directory}.trace${++traces}`;
    const descriptor = openSync(path, 'w+');
    const order = new SyncOrder(root, disk.list(), defersSyncs);
    // With -D the child of this process is Node.js itself, so a signal reaches it at once.
    const [program, ...words] = [
      ...disk.wrapper,
      ...['strace', '-D', '-f', '-y', '-qq', '-s', '0', '--seccomp-bpf', '-o', path],
      ...['-e', `trace=${TRACED_CALLS}`, '-e', 'signal=none'],
      ...['-e', `inject=fsync,fdatasync:delay_enter=${SYNC_DELAY}`],
      process.execPath,
      ...args,
    ];
    // File operations that go through io_uring would be missing from the trace.
    const running = await startProcess(program!, words, { environment: { UV_USE_IO_URING: '0' } });
    return new TracedProcess(running, order, descriptor);
  }

  /** Passes the new calls to `order`. */
  readTrace(): void {
    const lines = (this.#partialLine + readFileSync(this.#descriptor, 'latin1')).split('\n');
    this.#partialLine = lines.pop()!;
    for (const line of lines) this.order.read(line);
  }

  async kill(): Promise<void> {
    await this.process.stop('SIGKILL');
    this.readTrace();
    closeSync(this.#descriptor);
  }
}
