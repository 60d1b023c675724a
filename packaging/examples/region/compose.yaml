# A region: a worker that answers S3 reads. Join first, as docs/users/regions.md#in-a-container shows.
services:
  region:
    image: ${KNARR_IMAGE:-knarr}
    build: { context: ../../.., dockerfile: docker/Dockerfile }
    command: knarr-worker --config /var/lib/knarr/region.conf
    read_only: true
    cap_drop: [ALL]
    restart: unless-stopped
    stop_grace_period: 20s
    healthcheck: { disable: true } # the image's check is for a server
    ports: ["${KNARR_PORT:-9000}:9000"]
    volumes: ["data:/var/lib/knarr", "./tls:/tls:ro"] # user 1934 must be able to read the files in ./tls
volumes: { data: {} }
