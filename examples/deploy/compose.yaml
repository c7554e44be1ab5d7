# Three nodes behind Caddy, which serves them at one address with TLS. Create the secrets once:
#   mkdir -m 700 secrets && mkdir secrets/halod
#   for name in cluster api tokens; do openssl rand -hex 32 > secrets/halod/$name; done
#   chmod -R a+rX secrets/halod      # for the user of the containers; the folder above keeps other users out
# Then start: docker compose up --detach
x-node: &node
  image: halod
  pull_policy: never
  command: [start, --seed, halod, --relay, --trust-proxy, private]
  # This name resolves to the addresses of all nodes, as a seed must.
  networks: {default: {aliases: [halod]}}
  environment:
    HALOD_CLUSTER: ${CLUSTER:-default}
    HALOD_CLUSTER_SECRET_FILE: /secrets/cluster
    HALOD_API_KEY_FILE: /secrets/api
    HALOD_TOKEN_SECRET_FILE: /secrets/tokens
    # A client needs a token that names its user and its channels.
  # Enough for a full node with the default options: see docs/sizing.md.
  mem_limit: 2g
  restart: unless-stopped
  # The drain takes up to a minute; by default, Docker would kill the node after 10 s.
  stop_grace_period: 75s
  ulimits: {nofile: 65536}

services:
  # Each node is a service of its own, because replicas would share a named volume.
  halod-1:
    <<: *node
    build: {context: ../.., dockerfile: examples/deploy/Dockerfile}
    volumes: ['data-1:/data', './secrets/halod:/secrets:ro']
  halod-2:
    <<: *node
    volumes: ['data-2:/data', './secrets/halod:/secrets:ro']
  halod-3:
    <<: *node
    volumes: ['data-3:/data', './secrets/halod:/secrets:ro']

  caddy:
    image: caddy:2
    command: [caddy, run, --config, /etc/caddy/Caddyfile]
    environment:
      SITE: ${SITE:-localhost}
      HALOD_NODES: halod
    volumes: ['./Caddyfile:/etc/caddy/Caddyfile:ro', 'certificates:/data']
    ports: ['80:80', '443:443']
    depends_on: [halod-1, halod-2, halod-3]
    restart: unless-stopped

volumes:
  data-1:
  data-2:
  data-3:
  certificates:
