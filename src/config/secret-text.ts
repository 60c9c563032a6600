/** Reads the secrets in a text. Every application loads this module, so it imports no schema. */

/** An eavesdropper that has recorded a proof can try secrets offline. */
export const MIN_SECRET_LENGTH = 8;

/** Other programs replace these: `$NAME`, `${NAME:-default}`, `$(NAME)`, `{{ name }}` and `%NAME%`. Templates write `undefined`. */
export const SECRET_PLACEHOLDER =
  /^(\$[A-Z_][A-Z\d_]*|\$\(.+\)|\{\{.+\}\}|%[A-Z_][A-Z\d_]*%|undefined)$|\$\{\w+(:?[-?].*)?\}/;

/** Commas separate secrets. A generated password may have a comma too, so a text that would give a short part stays whole. */
function splitLine(text: string): string[] {
  const parts = text.split(',').filter((part) => part.trim() !== '');
  const isList = parts.every(
    (part) => part.trim().length >= MIN_SECRET_LENGTH || SECRET_PLACEHOLDER.test(part.trim()),
  );
  return isList && parts.length > 0 ? parts : [text];
}

/** Returns the secrets in a variable or a file. A variable may be filled from a file, so both are read alike. */
export function splitSecrets(text: string): string[] {
  const secrets = text.split('\n').flatMap(splitLine);
  return secrets.flatMap((secret) => secret.trim() || []);
}
