# Three nodes, built from this checkout:
#
#   MESSINA_COMMIT=$(git rev-parse HEAD) docker compose -f node/server/packaging/compose.yaml up --build --wait
#   docker compose -f node/server/packaging/compose.yaml exec one messina nodetool status
#
# Drivers on the host connect to 127.0.0.1:9042 and discover 127.0.0.2 and 127.0.0.3.
# For drivers in the network `messina_default`, remove --broadcast-rpc-address.
name: messina

x-node: &node
  build:
    context: ../../..
    dockerfile: node/server/packaging/Dockerfile
    args: [MESSINA_COMMIT]
  environment:
    MESSINA_SEEDS: one
    MESSINA_MEMORY: 512MB
    MESSINA_SMP: 2
  # Longer than the 20 s that a node takes to stop at most.
  stop_grace_period: 30s

# Fixed addresses, because nodes that all restart at new ones cannot find each other.
networks:
  default:
    ipam:
      config: [{ subnet: 172.28.42.0/24, ip_range: 172.28.42.128/25 }]

services:
  one:
    <<: *node
    command: --broadcast-rpc-address 127.0.0.1
    networks: { default: { ipv4_address: 172.28.42.11 } }
    ports: ["127.0.0.1:9042:9042", "127.0.0.1:19042:19042", "127.0.0.1:9180:9180"]
    volumes: ["one:/var/lib/messina"]
  two:
    <<: *node
    command: --broadcast-rpc-address 127.0.0.2
    depends_on: [one]
    networks: { default: { ipv4_address: 172.28.42.12 } }
    ports: ["127.0.0.2:9042:9042", "127.0.0.2:19042:19042", "127.0.0.2:9180:9180"]
    volumes: ["two:/var/lib/messina"]
  three:
    <<: *node
    command: --broadcast-rpc-address 127.0.0.3
    depends_on: [one]
    networks: { default: { ipv4_address: 172.28.42.13 } }
    ports: ["127.0.0.3:9042:9042", "127.0.0.3:19042:19042", "127.0.0.3:9180:9180"]
    volumes: ["three:/var/lib/messina"]

volumes:
  one:
  two:
  three:
