/** Written by `npm run build:options` from `src/config/schema.ts`. Do not edit. */
import type { BucketOptions } from '../client/bucket/create-bucket.js';

/** The keys of the configuration file, which `docs/reference/configuration.md` explains. Durations need a unit (`10s`), and sizes may have one (`64kb`). */
export interface NodeSettings {
  readonly node?: {
    readonly id?: string | undefined;
    readonly dataDir?: string | undefined;
    readonly roles?: readonly ('storage' | 'coordinator' | 'log' | 'map')[] | undefined;
    readonly zone?: string | undefined;
    readonly weight?: number | undefined;
    readonly spare?: boolean | undefined;
    readonly virtualNodes?: number | undefined;
    readonly positions?: readonly number[] | undefined;
  };
  readonly listen?: {
    readonly resp?: string | undefined;
    readonly http?: string | undefined;
    readonly grpc?: string | undefined;
    readonly sentinel?: string | undefined;
  };
  readonly advertise?: string | undefined;
  readonly cluster?: {
    readonly name?: string | undefined;
    readonly topology?: 'managed' | 'static' | 'chord' | undefined;
    readonly join?: readonly string[] | undefined;
    readonly founding?: 'majority' | 'all' | undefined;
    readonly secret?: string | readonly string[] | undefined;
    readonly shards?: readonly {
      readonly name: string;
      readonly address: string;
      readonly replicas?: readonly string[] | undefined;
    }[];
    readonly replicas?: number | undefined;
    readonly placement?: 'balanced' | 'ring' | 'midpoint' | 'modulo' | undefined;
    readonly databases?: number | undefined;
    readonly leaseReads?: boolean | undefined;
    readonly electionTimeout?: string | undefined;
    readonly leaderSilence?: string | undefined;
    readonly heartbeatInterval?: string | undefined;
    readonly replaceAfter?: string | undefined;
    readonly raiseLevelAfter?: string | undefined;
    readonly successors?: number | undefined;
    readonly rebalanceEvery?: string | undefined;
    readonly moveRate?: string | number | undefined;
  };
  readonly storage?: {
    readonly sync?: 'always' | 'interval' | 'never' | undefined;
    readonly mirrorDir?: string | undefined;
    readonly checkpointInterval?: string | undefined;
    readonly scrubInterval?: string | undefined;
    readonly syncStrategy?: 'auto' | 'blocking' | 'background' | undefined;
  };
  readonly quorum?: {
    readonly timeout?: string | undefined;
    readonly maxClockDrift?: string | undefined;
    readonly readRepairChance?: number | undefined;
    readonly tombstoneGrace?: string | undefined;
    readonly maxHintAge?: string | undefined;
    readonly maxHintBytes?: string | number | undefined;
    readonly hintRate?: string | number | undefined;
    readonly repairInterval?: string | undefined;
    readonly repairRate?: string | number | undefined;
  };
  readonly buckets?: readonly BucketOptions[] | undefined;
  readonly security?: {
    readonly tls?: {
      readonly cert: string;
      readonly key?: string | undefined;
      readonly ca?: string | undefined;
      readonly optional?: boolean | undefined;
      readonly requireClientCertificate?: boolean | undefined;
      readonly authority?: string | undefined;
    };
    readonly users?: readonly {
      readonly name: string;
      readonly password?: string | undefined;
      readonly passwordHash?: string | undefined;
      readonly rules?: string | undefined;
    }[];
    readonly audit?: string | undefined;
    readonly origins?: readonly string[] | undefined;
    readonly hosts?: readonly string[] | undefined;
    readonly httpOnRespPort?: boolean | undefined;
    readonly trustedNetwork?: boolean | undefined;
  };
  readonly limits?: {
    readonly memory?: string | number | undefined;
    readonly maxKeyBytes?: string | number | undefined;
    readonly maxValueBytes?: string | number | undefined;
    readonly maxConnections?: number | undefined;
    readonly maxConnectionsPerAddress?: number | undefined;
    readonly maxConnectionsPerUser?: number | undefined;
    readonly idleTimeout?: string | undefined;
    readonly scriptTimeout?: string | undefined;
  };
  readonly log?: {
    readonly level?: 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'silent' | undefined;
    readonly format?: 'json' | 'text' | undefined;
  };
  readonly sentinel?: {
    readonly masterName?: string | readonly string[] | undefined;
    readonly announce?: string | undefined;
    readonly announcePort?: number | undefined;
    readonly allowAnonymous?: boolean | undefined;
  };
  readonly slack?: {
    readonly listen?: string | undefined;
    readonly signingSecret?: string | undefined;
    readonly botToken?: string | undefined;
    readonly responseType?: 'ephemeral' | 'in_channel' | undefined;
    readonly user?: string | undefined;
    readonly permissions?: readonly {
      readonly users: readonly string[];
      readonly channels?: readonly string[] | undefined;
      readonly teams?: readonly string[] | undefined;
      readonly bucket?: readonly string[] | undefined;
      readonly allow: readonly ('get' | 'put' | 'del')[];
    }[];
  };
}
