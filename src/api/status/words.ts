/** Sentences about nodes and buckets. */

export function list(names: readonly string[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;
}

export function are(names: readonly string[], state: string): string[] {
  return names.length === 0 ? [] : [`${list(names)} ${names.length === 1 ? 'is' : 'are'} ${state}`];
}
