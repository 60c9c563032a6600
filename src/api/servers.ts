/** The servers that only a node with ports loads. */
export { startHttpServer } from './http/index.js';
export { startRespServer } from './resp/server.js';
export { WaitingClients } from './resp/waiting-clients.js';
