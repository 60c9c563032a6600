/**
 * Machines with addresses of their own, on one network that can be divided: each is a network namespace, and bridges join them. So
 * a cut is what a pulled cable is: packets vanish, and no connection breaks. Linux alone; no rights are needed, since all of it is
 * inside a namespace for users too.
 */
import { type ChildProcessByStdio, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Readable, Writable } from 'node:stream';
import { promisify } from 'node:util';

/** A process that holds a namespace open and exits when its standard input ends, so that nothing outlives the test. */
const HOLDER = ['sh', '-c', 'echo ready; exec cat'];
type Holder = ChildProcessByStdio<Writable, Readable, null>;

async function hold(command: readonly string[]): Promise<Holder> {
  const [program = '', ...args] = [...command, ...HOLDER];
  const holder = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  const ended = once(holder, 'exit').then(() => {
    throw new Error(`${program} ended: are there namespaces on this system?`);
  });
  await Promise.race([once(holder.stdout, 'data'), ended]);
  ended.catch(() => undefined);
  return holder;
}

function inside({ pid }: Holder): string[] {
  return ['nsenter', '--target', String(pid), '--user', '--net', '--preserve-credentials', '--'];
}

export class Hosts {
  /** By address: `10.0.0.1` and so on. */
  readonly addresses: readonly string[];
  readonly #network: Holder;
  readonly #hosts: readonly Holder[];
  #islands = 1;

  private constructor(network: Holder, hosts: readonly Holder[]) {
    this.#network = network;
    this.#hosts = hosts;
    this.addresses = hosts.map((_, index) => `10.0.0.${index + 1}`);
  }

  static async start(count: number): Promise<Hosts> {
    const network = await hold(['unshare', '--user', '--map-root-user', '--net']);
    const holders = Array.from({ length: count }, () => hold([...inside(network), 'unshare', '--net']));
    const hosts = new Hosts(network, await Promise.all(holders));
    await hosts.#ip('link add island0 type bridge', 'link set island0 up');
    for (const [index, { pid }] of hosts.#hosts.entries()) {
      await hosts.#ip(
        `link add host${index} type veth peer name eth0 netns ${pid}`,
        `link set host${index} master island0 up`,
      );
      await hosts.#ipAt(index, 'link set lo up', 'link set eth0 up');
      await hosts.#ipAt(index, `address add ${hosts.addresses[index]}/24 dev eth0`);
    }
    return hosts;
  }

  /** The beginning of a command line that runs the rest of it on a host. */
  on(host: number): string[] {
    return inside(this.#hosts[host]!);
  }

  /** From now on the hosts of each island reach each other, and no others. Hosts that are not named stay together. */
  async divide(...islands: readonly (readonly number[])[]): Promise<void> {
    for (; this.#islands <= islands.length; this.#islands++)
      await this.#ip(`link add island${this.#islands} type bridge`, `link set island${this.#islands} up`);
    const cable = (host: number): number => islands.findIndex((island) => island.includes(host)) + 1;
    await this.#ip(...this.#hosts.map((_, host) => `link set host${host} master island${cable(host)}`));
  }

  /** The host has another address, as after a new lease; connections to the old one hang. */
  async move(host: number, address: string): Promise<void> {
    await this.#ipAt(host, 'address flush dev eth0', `address add ${address}/24 dev eth0`);
  }

  async #ip(...commands: readonly string[]): Promise<void> {
    await this.#run(inside(this.#network), commands);
  }

  async #ipAt(host: number, ...commands: readonly string[]): Promise<void> {
    await this.#run(this.on(host), commands);
  }

  async #run([program = '', ...args]: readonly string[], commands: readonly string[]): Promise<void> {
    for (const command of commands)
      await promisify(execFile)(program, [...args, 'ip', ...command.split(' ')]);
  }

  async stop(): Promise<void> {
    const holders = [...this.#hosts, this.#network];
    const exits = holders.map((holder) => once(holder, 'exit'));
    for (const { stdin } of holders) stdin.end();
    await Promise.all(exits);
  }
}
