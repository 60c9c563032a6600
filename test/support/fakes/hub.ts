/** A node's end of the peer links for tests of single parts: it sends a hello that is never read, knows all nodes and does nothing. */
import type { Env } from '../../../src/env/env.js';
import type { Hello } from '../../../src/peers/hello.js';
import { type PeerHandlers, PeerHub } from '../../../src/peers/peer-hub.js';
import type { NodeId } from '../../../src/protocol/log-core.js';
import { describeNode } from './fake-node.js';

/** Returns the hello of a node that has no cluster map. */
export function helloOf(id: NodeId, changes: Partial<Hello> = {}): Hello {
  return {
    clusterName: 'test',
    map: '',
    node: { ...describeNode(id), grpc: `${id}:9001` },
    join: [],
    settings: '',
    wantsAnswer: false,
    knownIncarnation: '',
    ...changes,
  };
}

/** Handlers that accept all nodes and do nothing, except for the given ones. */
export function handlersOf(self: NodeId, changes: Partial<PeerHandlers> = {}): PeerHandlers {
  return {
    hello: (_peer, wantsAnswer) => helloOf(self, { wantsAnswer }),
    helloMap: () => '',
    onHello: () => true,
    knows: () => true,
    onMessage: () => {},
    onNewerEpoch: () => {},
    onPeerUp: () => {},
    onPeerDead: () => {},
    ...changes,
  };
}

/** The hub of n1. */
export function quietHub(env: Env): PeerHub {
  return new PeerHub(env, 'n1', 'n1-incarnation', handlersOf('n1'));
}
