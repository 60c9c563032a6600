/**
 * `?redirect=true`: the client wants to send its request to the node that leads the key instead of having it forwarded. The answer is 307,
 * which keeps method and body, with the address of that node. That node does not redirect again. A client with a password is not
 * redirected, since it would drop the password.
 */
import { QuoinError } from '../../base/errors.js';
import { getKeyMapping } from '../../base/key-mapping.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { ResponseSpec, RouteContext } from './route.js';
import { BOOLEAN_SCHEMA, withDescription } from './schemas.js';
import { originForm } from './url.js';

export const REDIRECT = {
  redirect: withDescription(
    BOOLEAN_SCHEMA,
    'Redirect to the leader for the key instead of forwarding the request.',
  ),
};
export const REDIRECT_RESPONSE: ResponseSpec = {
  description: 'With `redirect=true`: another node leads the key.',
  headers: { Location: 'The URL of the same request on that node.' },
};
const PARAMETER = /([?&])redirect=[^&]*(&|$)/;

/** Only the query is changed: a key may contain the same text. */
function withoutRedirect(target: string): string {
  const query = target.indexOf('?');
  return (
    target.slice(0, query) +
    target
      .slice(query)
      .replace(PARAMETER, (_, before: string, after: string) => (after === '&' ? before : ''))
  );
}

/** Returns the URL to redirect to, or undefined if this node handles the request. */
export function findRedirectUrl(
  { gateway: { node }, query, request }: RouteContext,
  bucket: BucketDescription,
  key: Buffer,
): string | undefined {
  const { protocol, originalUrl, headers } = request;
  const wanted = query.text('redirect');
  if (wanted === undefined || wanted === 'false') return undefined;
  if (wanted !== 'true') throw new QuoinError('WRONG_ARGUMENTS', 'redirect must be true or false');
  if (headers.authorization !== undefined) return undefined;
  // In eventual buckets keys have no leader.
  if (!getReplication(bucket).linearizable) return undefined;
  const { leader } = node.data.locate(getKeyMapping(bucket).computeSlot(key), bucket);
  const known = leader === node.id ? undefined : node.status.map()?.nodes.find(({ id }) => id === leader);
  if (known === undefined || !known.roles.includes('coordinator')) return undefined;
  return `${protocol}://${known.http}${withoutRedirect(originForm(originalUrl))}`;
}
