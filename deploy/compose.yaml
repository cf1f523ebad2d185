# Runs a three-node cluster on one machine, for evaluation:
#
#   docker compose -f deploy/compose.yaml up --build
#   curl localhost:3001/cluster
#
# The profile "redis" adds HAProxy, which gives Redis clients one address for all nodes:
#
#   docker compose -f deploy/compose.yaml --profile redis up --build
#   redis-cli -p 6380 SET job:import my-token NX PX 30000
#
# To use three machines, run one of the services on each. Every machine needs the image.
x-environment: &environment
  PEER_LISTEN: 0.0.0.0:7000
  REDIS_LISTEN: 0.0.0.0:6380 # published only through the service "redis"
  JOIN: http://a:3000,http://b:3000,http://c:3000
  FIRST_NODE: a # creates the cluster once all three nodes are running and none belongs to a cluster
  # The ports are published only on localhost. Before you expose them, read
  # docs/tls-and-authentication.md.
  INSECURE: "true"
  PEER_INSECURE: "true"
x-node: &node
  image: holdfast
  pull_policy: never # the service "a" builds the image for all nodes
  command: [serve]
  restart: unless-stopped
  stop_grace_period: 15s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
services:
  a:
    <<: *node
    pull_policy: build
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    environment:
      <<: *environment
      NODE_ID: a
      PEER_ADDR: a:7000
    ports: ["127.0.0.1:3001:3000"]
    volumes: ["a:/data"]
  b:
    <<: *node
    environment:
      <<: *environment
      NODE_ID: b
      PEER_ADDR: b:7000
    ports: ["127.0.0.1:3002:3000"]
    volumes: ["b:/data"]
  c:
    <<: *node
    environment:
      <<: *environment
      NODE_ID: c
      PEER_ADDR: c:7000
    ports: ["127.0.0.1:3003:3000"]
    volumes: ["c:/data"]
  redis:
    profiles: [redis]
    image: haproxy:3.2-alpine
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    ports: ["127.0.0.1:6380:6380"]
    volumes: ["./compose-haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
volumes:
  a:
  b:
  c:
