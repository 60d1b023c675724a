# A server with two backups: a worker and a bucket. See docs/users/install.md#containers.
x-knarr: &knarr { image: "${KNARR_IMAGE:-knarr}", read_only: true, cap_drop: [ALL], restart: unless-stopped, stop_grace_period: 20s }
services:
  knarr:
    <<: *knarr
    build: { context: ../../.., dockerfile: docker/Dockerfile }
    environment:
      { OPENVIKING_CONFIG_FILE: /etc/openviking/backups.conf, KNARR_ROOT_KEY: "${KNARR_ROOT_KEY:?choose a long random key}", TZ: "${TZ:-UTC}",
        S3_ENDPOINT: "${S3_ENDPOINT:-http://bucket:9000}", S3_BUCKET: "${S3_BUCKET:-backup}", S3_REGION: "${S3_REGION:-us-east-1}",
        S3_ACCESS_KEY: "${S3_ACCESS_KEY:-knarr}", S3_SECRET_KEY: "${S3_SECRET_KEY:?choose another long random key}" }
    ports: ["127.0.0.1:${KNARR_PORT:-1933}:1933"]
    volumes: ["data:/var/lib/knarr", "socket:/run/knarr"]
  worker:
    <<: *knarr
    command: knarr-worker --config /etc/openviking/worker.conf
    network_mode: none
    healthcheck: { disable: true }
    volumes: ["${KNARR_DISK:-disk}:/var/lib/knarr:${KNARR_DISK_MODE:-rw}", "socket:/run/knarr"]
  bucket: # a second knarr, as an S3 service
    <<: *knarr
    environment: { OPENVIKING_CONFIG_FILE: /etc/openviking/bucket.conf, S3_SECRET_KEY: "${S3_SECRET_KEY}" }
    healthcheck: { test: [CMD, knarr, mkdir, -p, "s3://backup"] } # also creates the bucket
    volumes: ["bucket:/var/lib/knarr"]
volumes: { data: {}, disk: {}, bucket: {}, socket: {} }
