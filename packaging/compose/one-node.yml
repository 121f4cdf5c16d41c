# One node, without authentication.
#
#   docker compose --file packaging/compose/one-node.yml up --wait
#
# Clients on this machine connect to 127.0.0.1:9092, and other services to corelog:19092.
name: corelog-one-node

services:
  corelog:
    image: corelog
    build: ../..
    pull_policy: never
    hostname: corelog
    environment:
      CORELOG_LISTENERS: INTERNAL://:19092,HOST://:9092
      CORELOG_ADVERTISED_LISTENERS: INTERNAL://corelog:19092,HOST://127.0.0.1:9092
      CORELOG_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9404:9404"]
    volumes: ["data:/var/lib/corelog"]
    healthcheck:
      test: [CMD, corelog, status, --since-start]
      interval: 5s
      start_period: 2m
    restart: unless-stopped
    stop_grace_period: 2m

volumes:
  data:
