/** Parses HTTP addresses that a user types: `host:port`, or a URL whose scheme says whether the node uses TLS. */

import { QuoinError } from '../base/errors.js';
import { parseAddress } from '../base/network/address.js';

export interface TypedHttpAddress {
  /** `host:port`. */
  readonly address: string;
  /** Undefined if no scheme was typed. */
  readonly scheme: 'http' | 'https' | undefined;
}

/** `option` is the option that the text was given to. Throws USAGE. */
export function readHttpAddress(option: string, text: string): TypedHttpAddress {
  const [, typedScheme, address = ''] = /^(?:(https?):\/\/)?([^/]*)\/?$/i.exec(text) ?? [];
  if (text.includes('@'))
    throw new QuoinError('USAGE', `${option}: must be an address host:port without a user`, {
      remedy: 'Name the user with --user, and its password in QUOIN_PASSWORD.',
    });
  if (parseAddress(address) === undefined)
    throw new QuoinError('USAGE', `${option} ${text}: must be an address host:port`);
  const scheme = typedScheme?.toLowerCase();
  return { address, scheme: scheme === 'http' || scheme === 'https' ? scheme : undefined };
}
