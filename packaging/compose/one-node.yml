# One node, without authentication.
#
#   docker compose --file packaging/compose/one-node.yml up --wait
#
# Clients on this machine connect to 127.0.0.1:9092, and other services to corelog:19092.
# The console is at http://127.0.0.1:8080, the schema registry at 8081, the REST proxy at 8082.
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
      CORELOG_CONSOLE_LISTENER: 0.0.0.0:8080
      CORELOG_SCHEMA_REGISTRY_LISTENER: 0.0.0.0:8081
      CORELOG_REST_LISTENER: 0.0.0.0:8082
      # Beside addresses and localhost. Other names are refused, which stops DNS rebinding.
      CORELOG_SERVICES_ALLOWED_HOSTS: corelog
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:9404:9404
      - 127.0.0.1:8080-8082:8080-8082
    volumes: ["data:/var/lib/corelog"]
    healthcheck:
      test: [CMD, corelog, status, --since-start]
      interval: 5s
      start_period: 2m
    restart: unless-stopped
    stop_grace_period: 2m

volumes:
  data:
