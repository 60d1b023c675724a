# Adds a small Ceph to compose.yaml. The nodes keep all names and the small files; the files over 1 MiB are only in Ceph.
#
#     export COMPOSE_FILE=compose.yaml:store.yaml
#     docker compose up -d                      the other commands are in compose.yaml
#
# This Ceph is for a trial: one copy of each object, in a sparse file of 40 GiB. KNARR_ROOT_KEY is the secret for Ceph, too.

x-node: &node
  environment: # for ov.conf
    KNARR_BACKUPS: >
      { "items": [{ "name": "store", "backend": "s3",
                    "s3": { "endpoint": "http://198.18.4.31:9000", "region": "us-east-1", "bucket": "knarr", "prefix": "files",
                            "access_key": "knarr", "secret_key": "${KNARR_ROOT_KEY}" } }] }
    KNARR_REDIRECTS: >
      [{ "type": "FileOverSizePolicy", "max_size_mb": 1, "target": ["store"] }]
  depends_on: { store: { condition: service_healthy } }

services:
  a: *node
  b: *node
  c: *node

  store:
    image: ${KNARR_CLUSTER_STORE_IMAGE:-knarr-cluster-store}
    pull_policy: never
    build: { context: ../../.., dockerfile: packaging/examples/cluster/Dockerfile, target: cluster-store }
    command: python3 -B /src/store.py
    environment:
      S3_SECRET_KEY: ${KNARR_ROOT_KEY}
    healthcheck: { test: [CMD, test, -e, /tmp/ready], interval: 2s, start_period: 5m }
    read_only: true
    restart: unless-stopped
    networks: { default: { ipv4_address: 198.18.4.31 } }
    tmpfs: [/tmp]
    volumes: ["store:/store", "./store.py:/src/store.py:ro", "../../../tests/services/services.py:/src/services.py:ro"]

volumes: { store: {} }
