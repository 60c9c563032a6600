/** Cases in which `quoin supervisor` refuses to listen. */
import { expect, test } from 'vitest';
import { TestAuthority } from '../support/certificates.js';
import { expectFailure, quoin } from './memory-io.js';

test('other machines need TLS and a user: without both it does not listen for them', async () => {
  const authority = new TestAuthority();
  try {
    const { cert, key } = authority.files('supervisor');
    const file = (name: string, security: object): string =>
      authority.write(name, JSON.stringify({ security }));
    const users = [{ name: 'bench', password: 'load of bricks', rules: '+quoin.supervisor' }];
    const attempts = [
      [],
      ['--config', file('tls.yaml', { tls: { cert, key } })],
      ['--config', file('users.yaml', { users })],
    ];
    for (const words of attempts) {
      const outcome = await quoin(['supervisor', '--listen', '0.0.0.0:27950', ...words]);
      expectFailure(outcome, 1, 'CONFIG_INVALID');
      expect(outcome.err).toContain('other machines could run programs here');
    }
  } finally {
    authority.remove();
  }
});

test('an address without a port and a file that is not there are wrong usage', async () => {
  expectFailure(await quoin(['supervisor', '--listen', '127.0.0.1']), 2, 'USAGE');
  expectFailure(await quoin(['supervisor', '--config', 'missing.yaml']), 2, 'USAGE');
});
