/** The options of ioredis that `docs/start/failover.md` gives. */
const sentinels = ['10.0.0.1', '10.0.0.2', '10.0.0.3'].map((host) => ({ host, port: 7001 }));
const { REDIS_USERNAME: username, REDIS_PASSWORD: password } = process.env;

const connection = {
  name: 'mymaster',
  sentinels,
  username,
  password,
  sentinelUsername: username,
  sentinelPassword: password,
  failoverDetector: true,
  connectTimeout: 1000,
  disconnectTimeout: 100,
  sentinelCommandTimeout: 1000,
  sentinelReconnectStrategy: () => 1000,
  retryStrategy: () => 100,
  maxRetriesPerRequest: null,
};

export { connection, password, sentinels, username };
