# Three nodes on one machine, each a broker and a controller, without authentication.
#
#   docker compose --file packaging/compose/three-nodes.yml up --wait
#
# Clients on this machine connect to 127.0.0.1:9092, 9093 or 9094, and other services to port 19092
# of corelog-1, corelog-2 or corelog-3.
# The console is at http://127.0.0.1:8080, the schema registry at 8081, the REST proxy at 8082.
# Those of the other nodes begin at 8090 and 8100.
name: corelog-three-nodes

x-node: &node
  image: corelog
  pull_policy: never
  # Without limits, each node would take all cores and half of the memory.
  cpus: 1
  mem_limit: 1g
  healthcheck:
    test: [CMD, corelog, status, --since-start]
    interval: 5s
    start_period: 2m
  restart: unless-stopped
  stop_grace_period: 2m

x-settings: &settings
  CORELOG_CONTROLLER_QUORUM_VOTERS: 1@corelog-1:19093,2@corelog-2:19093,3@corelog-3:19093
  CORELOG_LISTENERS: INTERNAL://:19092,HOST://:9092,CONTROLLER://:19093
  CORELOG_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  CORELOG_INTER_BROKER_LISTENER_NAME: INTERNAL
  CORELOG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  CORELOG_DEFAULT_REPLICATION_FACTOR: 3
  CORELOG_MIN_INSYNC_REPLICAS: 2
  CORELOG_CONSOLE_LISTENER: 0.0.0.0:8080
  CORELOG_SCHEMA_REGISTRY_LISTENER: 0.0.0.0:8081
  CORELOG_REST_LISTENER: 0.0.0.0:8082
  # Beside addresses and localhost. Other names are refused, which stops DNS rebinding.
  CORELOG_SERVICES_ALLOWED_HOSTS: corelog-1,corelog-2,corelog-3

services:
  corelog-1:
    <<: *node
    build: ../..
    hostname: corelog-1
    environment:
      <<: *settings
      CORELOG_NODE_ID: 1
      CORELOG_ADVERTISED_LISTENERS: INTERNAL://corelog-1:19092,HOST://127.0.0.1:9092
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:9404:9404
      - 127.0.0.1:8080-8082:8080-8082
    volumes: ["data-1:/var/lib/corelog"]

  corelog-2:
    <<: *node
    hostname: corelog-2
    environment:
      <<: *settings
      CORELOG_NODE_ID: 2
      CORELOG_ADVERTISED_LISTENERS: INTERNAL://corelog-2:19092,HOST://127.0.0.1:9093
    ports:
      - 127.0.0.1:9093:9092
      - 127.0.0.1:9405:9404
      - 127.0.0.1:8090-8092:8080-8082
    volumes: ["data-2:/var/lib/corelog"]

  corelog-3:
    <<: *node
    hostname: corelog-3
    environment:
      <<: *settings
      CORELOG_NODE_ID: 3
      CORELOG_ADVERTISED_LISTENERS: INTERNAL://corelog-3:19092,HOST://127.0.0.1:9094
    ports:
      - 127.0.0.1:9094:9092
      - 127.0.0.1:9406:9404
      - 127.0.0.1:8100-8102:8080-8082
    volumes: ["data-3:/var/lib/corelog"]

volumes:
  data-1:
  data-2:
  data-3:
