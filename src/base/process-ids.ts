/**
 * The ids of the nodes that `quoin start --processes` runs from one configuration: `n1`, `n1+2`, `n1+3`, ...
 *
 * A configured id cannot contain `+`, so these ids never collide with those of other machines, and the certificate of `n1` can
 * identify all of them without identifying any other node.
 */
const PROCESS_SUFFIX = /\+(\d+)$/;

/** Returns the id or directory of the process with this number, counted from 1. The first process keeps the configured one. */
export function withProcessSuffix(name: string, number: number): string {
  return number === 1 ? name : `${name}+${number}`;
}

export function parseProcessId(id: string): { readonly configuredId: string; readonly number: number } {
  const match = PROCESS_SUFFIX.exec(id);
  return { configuredId: id.slice(0, match?.index), number: Number(match?.[1] ?? 1) };
}
