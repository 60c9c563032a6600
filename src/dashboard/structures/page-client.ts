/** The client with which the page reads tables and queues. It has the user's login, so the node checks the rights of each call. */
import { effect } from '@preact/signals';
import { LIMITS } from '../../base/limits.js';
import type { Bucket } from '../../client/bucket/bucket.js';
import { BucketHandle } from '../../client/bucket/bucket-handle.js';
import { CallDispatcher } from '../../client/transport/call-dispatcher.js';
import { ANONYMOUS_LOGIN } from '../../client/transport/login.js';
import { NetworkTransport } from '../../client/transport/network-transport.js';
import { pageLogin } from '../http.js';

/** Browsers open six connections to a host, and the cluster's status must get through while a bucket does not respond. */
const MAX_REQUESTS = 4;
/** `quoin dashboard` serves the page below a path, which `connect` would reject. */
const NODE = {
  url: location.origin + location.pathname.replace(/\/[^/]*$/, ''),
  host: location.hostname,
  port: Number(location.port),
};

let dispatcher: CallDispatcher;

effect(() => {
  const { value: login } = pageLogin;
  dispatcher = new CallDispatcher({
    nodes: [NODE],
    // Without a password the client would act as the default user. A user who needs none is admitted with any.
    login:
      login === undefined ? ANONYMOUS_LOGIN : { username: login.user, password: login.password || 'none' },
    maxInflight: MAX_REQUESTS,
    // There is no other node to try, so the page waits for this one's own error.
    timeoutMs: 2 * LIMITS.requestTimeoutMs,
    attemptTimeoutMs: 2 * LIMITS.requestTimeoutMs,
  });
  return () => dispatcher.close();
});

export const openPageBucket = (name: string): Bucket =>
  new BucketHandle(new NetworkTransport(name, dispatcher));
