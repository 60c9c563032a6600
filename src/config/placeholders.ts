/** Recognizes secrets that another program should have replaced. Such a text is easy to guess. */
import { QuoinError } from '../base/errors.js';
import type { NodeConfiguration } from './types.js';

/** Other programs replace these: `$NAME`, `${NAME:-default}`, `$(NAME)`, `{{ name }}`, and YAML's words for no value. */
const PLACEHOLDER = /^(\$[A-Z_][A-Z\d_]*|\$\(.+\)|\{\{.+\}\}|null|~)$|\$\{.+\}/;

function looksLikePlaceholder(secret: string | undefined): boolean {
  return secret !== undefined && PLACEHOLDER.test(secret);
}

/** Throws CONFIG_INVALID for a secret that looks like a placeholder. `name` says where it comes from. */
export function checkSecret(secret: string | undefined, name: string): void {
  if (looksLikePlaceholder(secret))
    throw new QuoinError('CONFIG_INVALID', `${name}: looks like a placeholder that nothing has replaced`, {
      remedy: `Give the secret itself. Only a file's whole value \${NAME} is replaced.`,
    });
}

/** Throws CONFIG_INVALID for a password or a secret that looks like a placeholder. */
export function checkPasswords({ security, slack }: NodeConfiguration, origin: string): void {
  checkSecret(slack?.signingSecret, `${origin}: slack.signingSecret`);
  const index = security?.users?.findIndex(({ password }) => looksLikePlaceholder(password)) ?? -1;
  if (index < 0) return;
  throw new QuoinError(
    'CONFIG_INVALID',
    `${origin}: security.users[${index}].password: looks like a placeholder that nothing has replaced`,
    {
      remedy: `Only a file's whole value \${NAME} is replaced. If this is the password, give its passwordHash, which \`quoin user hash\` prints.`,
    },
  );
}
