/**
 * An ext4 file system on a loop device, which can lose all that it has not synced.
 *
 * Invariants:
 * - it is mounted only in a namespace of its own, which ends with this process, so nothing stays mounted;
 * - the shutdown reaches no other file system, although the ioctl would stop any that it is given.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type RunningProcess, runProcess, startProcess } from '../../../bench/support/processes.js';

/** The image is sparse. A node refuses writes on a disk with little free space. */
const IMAGE_BYTES = 4 * 2 ** 30;
const START_TIMEOUT_MS = 60_000;

/** By default ext4 commits its journal every five seconds, and writes a file out when it is renamed. Both hide missing syncs. */
const MOUNT_OPTIONS = 'loop,commit=600,noauto_da_alloc,noinit_itable';

/**
 * Calls EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH. It first asks the very descriptor that gets the call for its device,
 * and that device for its image.
 */
const SHUT_DOWN = String.raw`
  my ($directory, $image) = @ARGV;
  open(my $handle, '<', $directory) or die "$directory: $!";
  my $device = (stat $handle)[0];
  my $number = (($device >> 8) & 0xfff) . ':' . (($device & 0xff) | (($device >> 12) & 0xfff00));
  open(my $backing, '<', "/sys/dev/block/$number/loop/backing_file") or die "$directory is not on a loop device";
  <$backing> eq "$image\n" or die "$directory is not on $image";
  my $flags = pack('L', 2);
  ioctl($handle, 0x8004587D, $flags) or die "shutdown: $!";`;

/** A container has only the device files that existed when it started. */
async function provideLoopDevice(): Promise<void> {
  const [device = ''] = (await runProcess('losetup', ['--find'])).split(/\s/);
  if (existsSync(device)) return;
  const numbers = readFileSync(`/sys/block/${basename(device)}/dev`, 'utf8').trim();
  await runProcess('mknod', [device, 'b', ...numbers.split(':')]);
}

export class LoopDisk {
  /** The mount point. Only programs that run under `wrapper` see files there. */
  readonly directory: string;
  readonly wrapper: readonly string[];
  readonly #image: string;
  readonly #holder: RunningProcess;

  private constructor(parent: string, holder: RunningProcess) {
    this.directory = join(parent, 'disk');
    this.wrapper = ['nsenter', '--mount', '--target', String(holder.pid)];
    this.#image = join(parent, 'disk.img');
    this.#holder = holder;
  }

  /** `parent` is a real path, which gets the image and the mount point. */
  static async create(parent: string): Promise<LoopDisk> {
    const holder = await startProcess('unshare', ['--mount', 'sh', '-c', 'echo ready && exec cat']);
    await holder.line((line) => line === 'ready', START_TIMEOUT_MS);
    const disk = new LoopDisk(parent, holder);
    mkdirSync(disk.directory);
    writeFileSync(disk.#image, '');
    truncateSync(disk.#image, IMAGE_BYTES);
    await runProcess('mkfs.ext4', ['-q', '-E', 'lazy_journal_init=1', disk.#image]);
    await disk.#mount();
    return disk;
  }

  /** Runs a program that sees the disk, and returns its output. */
  run(...command: readonly string[]): Promise<string> {
    const [program, ...args] = [...this.wrapper, ...command];
    return runProcess(program!, args);
  }

  /** Returns the paths of all files and folders. */
  list(): string[] {
    const names = readdirSync(`/proc/${this.#holder.pid}/root${this.directory}`, { recursive: true });
    return names.map((name) => join(this.directory, String(name)));
  }

  /** Discards all that is not synced, and mounts the rest again. No process may have a file open. */
  async losePower(): Promise<void> {
    await this.run('perl', '-e', SHUT_DOWN, this.directory, this.#image);
    await this.run('umount', this.directory);
    await this.#mount();
  }

  /** The kernel unmounts the disk and frees its device once no process is left in the namespace. */
  async remove(): Promise<void> {
    await this.#holder.stop('SIGKILL');
  }

  async #mount(): Promise<void> {
    await provideLoopDevice();
    await this.run('mount', '-t', 'ext4', '-o', MOUNT_OPTIONS, this.#image, this.directory);
  }
}
