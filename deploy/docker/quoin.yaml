# What all nodes in containers share. What differs is on their command lines: --set node.id=n1 advertise=n1
# There is no user here. Until a node has one with a password, it serves only clients inside its container.
node: { dataDir: /var/lib/quoin/data }
listen: { resp: 0.0.0.0:7001, http: 0.0.0.0:8001, grpc: 0.0.0.0:9001 }
# After an update the nodes can go back for a day (docs/operate/updates.md).
cluster: { raiseLevelAfter: 24h }
log: { format: json }
