/** The real environment: the machine's clock, randomness and disk, and gRPC between nodes. */
import type { PeerSecurity } from '../../base/network/connection-security.js';
import type { Env } from '../env.js';
import type { OffPool } from './background/off-pool.js';
import { RealClock } from './clock.js';
import { RealDisk } from './disk.js';
import { type ClientServices, GrpcNetwork } from './grpc-network.js';
import { startPulseThread } from './pulse/pulse-thread.js';
import { RealRandom } from './random.js';
import { RealWatchdog } from './watchdog.js';

/** `offer`: services for gRPC clients on the port that nodes use among themselves. `security`: TLS between nodes. */
export function realEnv(
  offer?: ClientServices,
  security?: PeerSecurity,
  offPool?: OffPool,
): Env & { readonly network: GrpcNetwork; readonly disk: RealDisk } {
  return {
    clock: new RealClock(),
    random: new RealRandom(),
    disk: new RealDisk(offPool?.files),
    network: new GrpcNetwork(offer, security, offPool?.lookup),
    watchdog: new RealWatchdog(),
    startPulseThread: (options) => startPulseThread(security, options),
  };
}
