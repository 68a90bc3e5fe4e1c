# Three nodes on one Docker host. They need DRIFTLESS_PASSWORD and DRIFTLESS_CLUSTER_SECRET, from the
# environment or from a file .env beside this one: see docs/containers.md.
name: driftless

x-node: &node
  image: driftless:0.8.0
  # node1 builds the image for all nodes.
  pull_policy: never
  restart: unless-stopped
  # 4 s to transfer leaderships and flush, and the time of the disk.
  stop_grace_period: 30s
  # Each node has all its keys in memory, and derives maxmemory from this limit.
  mem_limit: 2g
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-cluster: &cluster
  TOTAL_NODES: 3
  PEERS: node1:16379,node2:16379,node3:16379
  DRIFTLESS_PASSWORD: ${DRIFTLESS_PASSWORD:?set it to the password for clients}
  DRIFTLESS_CLUSTER_SECRET: ${DRIFTLESS_CLUSTER_SECRET:?set it to a long random text}

# The ports for Redis clients and HTTP are those of `driftless cluster start`, on loopback only.
# Commands such as `driftless restore` copy all keys to /tmp, so that is a volume and not in memory.
services:
  node1:
    <<: *node
    build: {context: ../.., dockerfile: node/packaging/Dockerfile}
    environment: {<<: *cluster, NODE_NUM: 1, DRIFTLESS_ADVERTISE: node1}
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:8001:8001"]
    volumes: ["node1:/data", /tmp]
  node2:
    <<: *node
    environment: {<<: *cluster, NODE_NUM: 2, DRIFTLESS_ADVERTISE: node2}
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:8002:8001"]
    volumes: ["node2:/data", /tmp]
  node3:
    <<: *node
    environment: {<<: *cluster, NODE_NUM: 3, DRIFTLESS_ADVERTISE: node3}
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:8003:8001"]
    volumes: ["node3:/data", /tmp]

volumes:
  node1:
  node2:
  node3:
