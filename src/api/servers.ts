/** The servers that only a node with ports or attached processes loads. */
export { startHttpServer } from './http/index.js';
export { RespServer, startRespServer } from './resp/server.js';
export { WaitingClients } from './resp/waiting-clients.js';
