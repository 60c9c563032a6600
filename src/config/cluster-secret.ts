/**
 * The rule for `cluster.secret`: one secret or several, as a list or as one text, which is all that a variable can hold.
 *
 * Invariant: no message shows a part of a secret.
 */
import * as z from 'zod';
import { MIN_SECRET_LENGTH, SECRET_PLACEHOLDER, splitSecrets } from './secret-text.js';

/** A change needs two. A peer's proof is compared with each. */
const MAX_SECRETS = 8;

function checkSecret(secret: string): string | undefined {
  if (SECRET_PLACEHOLDER.test(secret))
    return `looks like a variable that was not replaced; in a file, write a whole value as \${NAME}`;
  if (secret.length < MIN_SECRET_LENGTH)
    return `must have at least ${MIN_SECRET_LENGTH} characters; make one with: openssl rand -hex 32`;
  return undefined;
}

/** Blanks around a secret are dropped, because a variable that was filled from a file often ends with a line break. */
export const clusterSecretSetting = z
  .union([z.string(), z.array(z.string())], { error: () => 'must be a text or a list of texts' })
  .transform((value, context) => {
    const listed = typeof value === 'string' ? splitSecrets(value) : value.map((one) => one.trim());
    // A blank text is too short, while an empty list means none.
    const secrets = typeof value === 'string' && listed.length === 0 ? [''] : listed;
    const problems = new Set(secrets.flatMap((secret) => checkSecret(secret) ?? []));
    if (typeof value === 'string' && /^\[.*,.*\]$/.test(value.trim()))
      problems.add('is a text here, so write its secrets with commas and without brackets');
    if (secrets.length > MAX_SECRETS) problems.add(`must have at most ${MAX_SECRETS} secrets`);
    for (const message of problems) context.addIssue({ code: 'custom', message });
    return secrets;
  });
