# Three nodes, three members of etcd, and HAProxy, for a trial on one machine (docs/users/cluster.md).
#
#     export KNARR_ROOT_KEY=$(openssl rand -hex 16)
#     docker compose up -d                      or docker-compose
#     docker compose exec b knarr cluster status
#     docker compose kill a                     the first leader
#     docker compose start a
#
# HTTP is at 127.0.0.1:1933. S3 is at 127.0.0.1:9000, with the access key "knarr". KNARR_ROOT_KEY is the secret for both.
# etcd has no TLS here, so every user of this machine can change etcd's keys.
# store.yaml adds an object store for the large files.

x-common: &common
  read_only: true
  restart: unless-stopped
  extra_hosts: # Docker's name server forgets a stopped container
    { a: 198.18.4.11, b: 198.18.4.12, c: 198.18.4.13, etcd-a: 198.18.4.21, etcd-b: 198.18.4.22, etcd-c: 198.18.4.23 }

x-tools: &tools
  image: ${KNARR_CLUSTER_TOOLS_IMAGE:-knarr-cluster-tools}
  pull_policy: never

x-node: &node
  <<: *common
  image: ${KNARR_IMAGE:-knarr}
  pull_policy: never
  environment:
    KNARR_ROOT_KEY: ${KNARR_ROOT_KEY:?choose a long random key}
    KNARR_BACKUPS: '{ "items": [] }'
    KNARR_REDIRECTS: "[]"
    TZ: ${TZ:-UTC}
  stop_grace_period: 20s
  depends_on: { key: { condition: service_completed_successfully } }

x-etcd: &etcd
  <<: [*common, *tools]
  depends_on: [key] # which builds the image
  command: >
    sh -c 'exec etcd --name $$HOSTNAME --data-dir /etcd/data --auto-compaction-retention 1h
    --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$$HOSTNAME:2379
    --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://$$HOSTNAME:2380
    --initial-cluster etcd-a=http://etcd-a:2380,etcd-b=http://etcd-b:2380,etcd-c=http://etcd-c:2380'

services:
  key: # makes the cluster's key once, and ends
    <<: *tools
    build: { context: ../../.., dockerfile: packaging/examples/cluster/Dockerfile, target: cluster-tools }
    command: sh -ec 'cd /key; umask 077; test -s cluster.key || head -c 32 /dev/urandom | base64 >cluster.key; chown 1934 cluster.key'
    network_mode: none
    volumes: ["key:/key"]

  a:
    <<: *node
    build: { context: ../../.., dockerfile: docker/Dockerfile }
    hostname: a
    networks: { default: { ipv4_address: 198.18.4.11 } }
    volumes: ["node-a:/var/lib/knarr", "key:/etc/knarr:ro", "./ov.conf:/etc/openviking/ov.conf:ro"]
  b:
    <<: *node
    hostname: b
    networks: { default: { ipv4_address: 198.18.4.12 } }
    volumes: ["node-b:/var/lib/knarr", "key:/etc/knarr:ro", "./ov.conf:/etc/openviking/ov.conf:ro"]
  c:
    <<: *node
    hostname: c
    networks: { default: { ipv4_address: 198.18.4.13 } }
    volumes: ["node-c:/var/lib/knarr", "key:/etc/knarr:ro", "./ov.conf:/etc/openviking/ov.conf:ro"]

  etcd-a:
    <<: *etcd
    hostname: etcd-a
    networks: { default: { ipv4_address: 198.18.4.21 } }
    volumes: ["etcd-a:/etcd"]
  etcd-b:
    <<: *etcd
    hostname: etcd-b
    networks: { default: { ipv4_address: 198.18.4.22 } }
    volumes: ["etcd-b:/etcd"]
  etcd-c:
    <<: *etcd
    hostname: etcd-c
    networks: { default: { ipv4_address: 198.18.4.23 } }
    volumes: ["etcd-c:/etcd"]

  haproxy:
    <<: [*common, *tools]
    depends_on: [key]
    command: haproxy -W -f /haproxy.cfg
    user: nobody
    ports: ["127.0.0.1:${KNARR_PORT:-1933}:1933", "127.0.0.1:${KNARR_S3_PORT:-9000}:9000"]
    volumes: ["./haproxy.cfg:/haproxy.cfg:ro"]

networks:
  default: { ipam: { config: [{ subnet: 198.18.4.0/24 }] } }

# Compose 2 takes a name of one letter for a drive of Windows.
volumes: { node-a: {}, node-b: {}, node-c: {}, etcd-a: {}, etcd-b: {}, etcd-c: {}, key: {} }
