/**
 * Responds to the health checks of Kubernetes and load balancers on a port that requires TLS. The kubelet cannot present a client
 * certificate. Other clients still get the error that tells them to use TLS, so a check has to identify itself by a header.
 *
 * Invariant: such a request never reaches the routes, and learns nothing but a status code.
 */
import type { StatusApi } from '../../node/types.js';

const REQUEST_LINE = /^(?:GET|HEAD) \/(healthz|readyz) HTTP\/1\.[01]\r\n/;
const PROBE_HEADER = /\r\n(quoin-probe:|user-agent: *kube-probe\/)/i;
/** A health check is short enough to arrive in one packet. */
const MAX_PROBE_BYTES = 1024;

/** Returns undefined if the bytes are not a health check. */
export function formatProbeResponse(status: StatusApi, first: Buffer): string | undefined {
  const request = first.toString('latin1', 0, MAX_PROBE_BYTES);
  const path = REQUEST_LINE.exec(request)?.[1];
  if (path === undefined || !PROBE_HEADER.test(request)) return undefined;
  const isOk = path === 'readyz' ? status.ready() : status.state().phase !== 'failed';
  const statusLine = `HTTP/1.1 ${isOk ? '200 OK' : '503 Service Unavailable'}`;
  return `${statusLine}\r\ncache-control: no-store\r\ncontent-length: 0\r\nconnection: close\r\n\r\n`;
}
