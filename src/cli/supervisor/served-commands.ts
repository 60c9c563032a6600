/** Counts the commands that a node has executed across restarts, because the counter of each process starts at 0. */
import { isWildcardHost, splitAddress } from '../../base/network/address.js';
import { type Login, loginHeaders } from '../../client/transport/login.js';

const RESPONSE_TIMEOUT_MS = 2000;

export class ServedCommands {
  readonly #url: string;
  readonly #login: Login;
  #before = 0;
  #last = 0;

  constructor(http: string, login: Login) {
    this.#login = login;
    const { host, port } = splitAddress(http);
    this.#url = `http://${isWildcardHost(host) ? '127.0.0.1' : http.slice(0, http.lastIndexOf(':'))}:${port}/metrics`;
  }

  get count(): number {
    return this.#before + this.#last;
  }

  /** Called when a process has ended, because the next one counts from 0. */
  processEnded(): void {
    this.#before += this.#last;
    this.#last = 0;
  }

  /** Asks the node for its counter. If it does not answer, or refuses the login, the last known number remains. */
  async poll(): Promise<void> {
    try {
      const response = await fetch(this.#url, {
        headers: loginHeaders(this.#login),
        signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS),
      });
      const [, count] = /^quoin_commands_total(?:\{[^}]*\})? (\d+)/m.exec(await response.text()) ?? [];
      if (count !== undefined) this.#last = Number(count);
    } catch {
      // The node has ended, or does not serve yet.
    }
  }
}
