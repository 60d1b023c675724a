# One server and a volume:  KNARR_ROOT_KEY=SECRET docker compose up -d
services:
  knarr:
    image: ${KNARR_IMAGE:-knarr}
    build: { context: ../../.., dockerfile: docker/Dockerfile }
    environment:
      OPENVIKING_CONFIG_FILE: /etc/openviking/http.conf
      KNARR_ROOT_KEY: ${KNARR_ROOT_KEY:?choose a long random key}
      TZ: ${TZ:-UTC}
    ports: ["127.0.0.1:${KNARR_PORT:-1933}:1933"]
    volumes: ["data:/var/lib/knarr"]
    read_only: true
    restart: unless-stopped
    stop_grace_period: 20s
volumes: { data: {} }
