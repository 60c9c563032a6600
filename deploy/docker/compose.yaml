# Three nodes on one machine, to try them out: docker compose --file deploy/docker/compose.yaml up --build --wait
# Set the three required variables below first (docs/operate/production.md). There is no TLS, so the ports are open to this machine alone.
# `up` alone would replace all three at once. For a new image name one service after the other: up --wait --no-deps n1
name: quoin

x-environment: &environment
  QUOIN_CLUSTER_SECRET: '${QUOIN_CLUSTER_SECRET:?set it to the secret that the nodes prove to each other}'
  QUOIN_ADMIN_PASSWORD: '${QUOIN_ADMIN_PASSWORD:?set it to the password of the user admin}'
  QUOIN_PROMETHEUS_PASSWORD: '${QUOIN_PROMETHEUS_PASSWORD:?set it to the password of the user prometheus}'
  # Nodes that have lost their volumes wait for the one that has the data, and form no second cluster.
  QUOIN_FOUNDING: all
  # The Sentinel port names the announced addresses, which are those on this machine (docs/start/failover.md).
  QUOIN_SENTINEL: '0.0.0.0:26379'

# The node replaces these variables itself, so no password is on a command line.
x-users: &users >-
  security.users=[
  { name: admin, password: "$${QUOIN_ADMIN_PASSWORD}", rules: "~* &* +@all" },
  { name: prometheus, password: "$${QUOIN_PROMETHEUS_PASSWORD}", rules: "+info %R~queue:*" }]

x-node: &node
  image: quoin
  build: { context: ../.., dockerfile: deploy/docker/Dockerfile }
  restart: on-failure
  stop_grace_period: 60s
  ulimits: { nofile: 65536 }
  healthcheck:
    test: [CMD, node, --eval, "fetch('http://127.0.0.1:8001/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 5s
    start_period: 60s

services:
  n1:
    <<: *node
    command: [start, --restart, --config, /etc/quoin/quoin.yaml, --set, 'cluster.join=n1:9001,n2:9001,n3:9001', node.id=n1, advertise=n1, *users]
    volumes: ['n1:/var/lib/quoin']
    ports: ['127.0.0.1:7001:7001', '127.0.0.1:8001:8001', '127.0.0.1:26379:26379']
    environment:
      <<: *environment
      QUOIN_SENTINEL_ANNOUNCE: '127.0.0.1:7001'
      QUOIN_SENTINEL_ANNOUNCE_PORT: '26379'
  n2:
    <<: *node
    command: [start, --restart, --config, /etc/quoin/quoin.yaml, --set, 'cluster.join=n1:9001,n2:9001,n3:9001', node.id=n2, advertise=n2, *users]
    volumes: ['n2:/var/lib/quoin']
    ports: ['127.0.0.1:7002:7001', '127.0.0.1:8002:8001', '127.0.0.1:26380:26379']
    environment:
      <<: *environment
      QUOIN_SENTINEL_ANNOUNCE: '127.0.0.1:7002'
      QUOIN_SENTINEL_ANNOUNCE_PORT: '26380'
  n3:
    <<: *node
    command: [start, --restart, --config, /etc/quoin/quoin.yaml, --set, 'cluster.join=n1:9001,n2:9001,n3:9001', node.id=n3, advertise=n3, *users]
    volumes: ['n3:/var/lib/quoin']
    ports: ['127.0.0.1:7003:7001', '127.0.0.1:8003:8001', '127.0.0.1:26381:26379']
    environment:
      <<: *environment
      QUOIN_SENTINEL_ANNOUNCE: '127.0.0.1:7003'
      QUOIN_SENTINEL_ANNOUNCE_PORT: '26381'

volumes: { n1: {}, n2: {}, n3: {} }
