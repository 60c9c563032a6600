/**
 * The rule for `cluster.secret`: one secret or several, as a list or as one text, which is all that a variable can hold.
 *
 * Invariant: no message shows a part of a secret.
 */
import * as z from 'zod';

/** An eavesdropper that has recorded a proof can try secrets offline. */
const MIN_LENGTH = 8;
/** A change needs two. A peer's proof is compared with each. */
const MAX_SECRETS = 8;

/** Other programs replace these: `$NAME`, `${NAME:-default}`, `$(NAME)`, `{{ name }}` and `%NAME%`. Templates write `undefined`. */
const PLACEHOLDER =
  /^(\$[A-Z_][A-Z\d_]*|\$\(.+\)|\{\{.+\}\}|%[A-Z_][A-Z\d_]*%|undefined)$|\$\{\w+(:?[-?].*)?\}/;

/** Commas separate secrets. A generated password may have a comma too, so a text that would give a short part stays whole. */
function splitLine(text: string): string[] {
  const parts = text.split(',').filter((part) => part.trim() !== '');
  const isList = parts.every((part) => part.trim().length >= MIN_LENGTH || PLACEHOLDER.test(part.trim()));
  return isList && parts.length > 0 ? parts : [text];
}

/** Returns the secrets in a variable or a file. A variable may be filled from a file, so both are read alike. */
export function splitSecrets(text: string): string[] {
  const secrets = text.split('\n').flatMap(splitLine);
  return secrets.flatMap((secret) => secret.trim() || []);
}

function checkSecret(secret: string): string | undefined {
  if (PLACEHOLDER.test(secret))
    return `looks like a variable that was not replaced; in a file, write a whole value as \${NAME}`;
  if (secret.length < MIN_LENGTH)
    return `must have at least ${MIN_LENGTH} characters; make one with: openssl rand -hex 32`;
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
