/**
 * A folder that stands in for the file system of an image, and the programs that run in it.
 *
 * Invariant: every mount is made in a private mount namespace that ends with its program. So nothing stays mounted, and removing the folder
 * cannot reach through a mount.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, realpathSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { SetupError } from '../ensure.mjs';

const PRIVATE = ['--mount', '--propagation', 'private', '--pid', '--fork', '--kill-child'];
const PATH = 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
/** npm reaches its registry from the folder as it does from this machine. */
const NETWORK_FILES = ['/etc/hosts', '/etc/resolv.conf'];
const PROXY_VARIABLES = /^(https?|no)_proxy$/i;
const AUTHORITIES = '/etc/authorities.pem';

const output = (command, ...args) => execFileSync(command, args, { encoding: 'utf8' }).trim();

function run(description, command, args) {
  const { status, error } = spawnSync(command, args, { stdio: ['ignore', 2, 2] });
  if (status !== 0) throw new SetupError(`${description} failed${error ? `: ${error.message}` : ''}`);
}

/** The Debian mirror that apt uses on this machine. */
function debianMirror() {
  const [mirror] = output('apt-get', 'indextargets', '--format', '$(REPO_URI)', 'Label: Debian').split('\n');
  if (mirror === '') throw new SetupError('apt knows no Debian mirror: run apt-get update on Debian');
  return mirror;
}

export class RootFolder {
  user = 'root';
  workingDirectory = '/';

  constructor(path) {
    this.path = path;
  }

  /**
   * Makes what the image `node:*-slim` has: a minimal Debian, Node.js with npm and the libatomic that it links, and the user `node`.
   * Node.js is the one that runs this script.
   */
  static bootstrap(path, suite) {
    run('debootstrap', 'unshare', [
      ...[...PRIVATE, '--mount-proc', 'debootstrap', '--variant=minbase', '--include=libatomic1'],
      ...[suite, path, debianMirror()],
    ]);
    const root = new RootFolder(path);
    const npm = dirname(dirname(realpathSync(output('sh', '-c', 'command -v npm'))));
    root.copyIn(process.execPath, '/usr/local/bin/node');
    root.copyIn(npm, '/usr/local/lib/node_modules/npm');
    symlinkSync('../lib/node_modules/npm/bin/npm-cli.js', join(path, 'usr/local/bin/npm'));
    for (const file of NETWORK_FILES) root.copyIn(realpathSync(file), file);
    root.run('apt-get clean && useradd --uid 1000 --user-group --create-home node');
    return root;
  }

  copyTo(path) {
    run('cp', 'cp', ['--archive', this.path, path]);
    return new RootFolder(path);
  }

  copyIn(source, destination, filter) {
    const path = join(this.path, destination);
    mkdirSync(dirname(path), { recursive: true });
    cpSync(source, path, { recursive: true, verbatimSymlinks: true, filter });
  }

  get sizeBytes() {
    return Number.parseInt(output('du', '--summarize', '--bytes', this.path), 10);
  }

  /** The fields of the user's line in the folder's `/etc/passwd`. */
  #account() {
    const lines = readFileSync(join(this.path, 'etc/passwd'), 'utf8').split('\n');
    const [, , uid, gid, , home] = lines.find((line) => line.startsWith(`${this.user}:`))?.split(':') ?? [];
    if (home === undefined) throw new SetupError(`the image has no user ${this.user}`);
    return { uid, gid, home };
  }

  /** A command line that runs `words` in the folder, as its user, without the variables of this process. */
  #entering(words, variables = []) {
    const { uid, gid, home } = this.#account();
    return [
      ...['chroot', `--userspec=${uid}:${gid}`, this.path],
      ...['env', '--ignore-environment', `--chdir=${this.workingDirectory}`, PATH, `HOME=${home}`],
      ...[...variables, ...words],
    ];
  }

  get #namespaces() {
    return [...PRIVATE, `--mount-proc=${join(this.path, 'proc')}`];
  }

  /** Runs a shell command with the network of this machine, as `RUN` does. */
  run(command) {
    const variables = Object.entries(process.env)
      .filter(([name]) => PROXY_VARIABLES.test(name))
      .map(([name, value]) => `${name}=${value}`);
    variables.push(`npm_config_registry=${output('npm', 'config', 'get', 'registry')}`);
    const { NODE_EXTRA_CA_CERTS: authorities = '' } = process.env;
    if (existsSync(authorities)) {
      this.copyIn(realpathSync(authorities), AUTHORITIES);
      variables.push(`NODE_EXTRA_CA_CERTS=${AUTHORITIES}`);
    }
    run(`"${command}"`, 'unshare', [
      ...this.#namespaces,
      ...this.#entering(['sh', '-c', command], variables),
    ]);
  }

  /** Starts a program as a container does: as process 1, in a network of its own that has only loopback. Returns the process around it. */
  start(words) {
    const withLoopback = ['sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];
    return spawn('unshare', ['--net', ...this.#namespaces, ...withLoopback, ...this.#entering(words)], {
      stdio: ['ignore', 2, 2],
    });
  }

  /** Runs a program beside the one with this process id, as `docker exec` does. Returns its output, or undefined when it fails. */
  runBeside(pid, words) {
    const namespaces = ['--target', String(pid), '--net', '--pid', '--mount'];
    const { status, stdout } = spawnSync('nsenter', [...namespaces, ...this.#entering(words)], {
      encoding: 'utf8',
      timeout: 30_000,
    });
    return status === 0 ? stdout.trim() : undefined;
  }
}
