# Three regions on one host, with TLS and persistent volumes: docker compose up --wait
# The ports are 5441 to 5443 for PostgreSQL clients, 7001 to 7003 for Redis clients, and 8001 to 8003 for the console.
name: lightcone

x-node: &node
  image: ${LIGHTCONE_IMAGE:-lightcone:0.1.0}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  # A node sizes its caches by this limit.
  mem_limit: 1g
  stop_grace_period: 90s
  ulimits:
    nofile: 65536
  healthcheck:
    test: [CMD, sh, -c, "lightcone status --json | grep -q '\"takes_writes\":true'"]
    interval: 2s
    start_period: 60s

services:
  us-east:
    <<: *node
    environment:
      LIGHTCONE_REGION: us-east
      LIGHTCONE_LINK_ADDRESS: us-east:9001
      LIGHTCONE_SQL_PORT: "5441"
      LIGHTCONE_RESP_PORT: "7001"
      LIGHTCONE_HTTP_PORT: "8001"
      LIGHTCONE_AT: https://us-east:8001
    ports: ["127.0.0.1:7001:7001", "127.0.0.1:8001:8001", "127.0.0.1:5441:5441"]
    volumes: ["us-east:/var/lib/lightcone", "secrets:/secrets"]

  eu-west:
    <<: *node
    depends_on:
      us-east: { condition: service_healthy }
    environment:
      LIGHTCONE_REGION: eu-west
      LIGHTCONE_JOIN: https://us-east:8001
      LIGHTCONE_LINK_ADDRESS: eu-west:9002
      LIGHTCONE_SQL_PORT: "5442"
      LIGHTCONE_RESP_PORT: "7002"
      LIGHTCONE_HTTP_PORT: "8002"
      LIGHTCONE_AT: https://eu-west:8002
    ports: ["127.0.0.1:7002:7002", "127.0.0.1:8002:8002", "127.0.0.1:5442:5442"]
    volumes: ["eu-west:/var/lib/lightcone", "secrets:/secrets:ro"]

  ap-northeast:
    <<: *node
    depends_on:
      eu-west: { condition: service_healthy }
    environment:
      LIGHTCONE_REGION: ap-northeast
      LIGHTCONE_JOIN: https://us-east:8001
      LIGHTCONE_LINK_ADDRESS: ap-northeast:9003
      LIGHTCONE_SQL_PORT: "5443"
      LIGHTCONE_RESP_PORT: "7003"
      LIGHTCONE_HTTP_PORT: "8003"
      LIGHTCONE_AT: https://ap-northeast:8003
    ports: ["127.0.0.1:7003:7003", "127.0.0.1:8003:8003", "127.0.0.1:5443:5443"]
    volumes: ["ap-northeast:/var/lib/lightcone", "secrets:/secrets:ro"]

volumes:
  us-east:
  eu-west:
  ap-northeast:
  secrets:
