# knarr in three distant regions, on one machine.
#
#     docker-compose -f docker/compose.yaml up -d        or docker compose; then
#     docker exec knarr-rig-client knarr ls viking://resources
#
#     region A   server, client      keeps the primary
#     region B   worker-b            on a volume, small enough to be filled
#     region C   store-c             an S3 server that the server drives, without files of more than 1 MiB
#
# A region is a container with a network, which the region's services share.  `wan` routes between the regions, and
# delays and drops packets as conf/links says.  docker/rig starts these services, injects faults, and checks that no
# change is lost.

x-knarr: &knarr
  image: ${KNARR_IMAGE:-knarr}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment: &environment
    LD_PRELOAD: ${KNARR_PRELOAD:-} # docker/rig preloads libfaketime
    FAKETIME_TIMESTAMP_FILE: /clock/now
    FAKETIME_NO_CACHE: "1"
    FAKETIME_DONT_FAKE_MONOTONIC: "1"
    NO_FAKE_STAT: "1"

x-tools: &tools
  image: ${KNARR_TOOLS_IMAGE:-knarr-rig-tools}
  init: true
  command: sleep infinity
  volumes: ["..:/src:ro"]

x-region: &region
  <<: *tools
  cap_add: [NET_ADMIN]
  command: sh -c 'ip route add 198.18.0.0/16 via $$(hostname -i | sed "s/[0-9]*$$/2/") && exec sleep infinity'
  extra_hosts: ["storage:198.18.1.10"]
  depends_on: [wan]

# Docker 28 drops a packet for a container that comes from another network's bridge.  With the kernel's br_netfilter, that
# hits every packet on its way to `wan`.  Routed networks have no such rule.  Docker 26 and older ignore this option, and
# Docker 27 would refuse the mode nat-unprotected.
x-routed: &routed
  driver_opts: { com.docker.network.bridge.gateway_mode_ipv4: routed }

services:
  wan:
    <<: *tools
    build: { context: .., dockerfile: docker/Dockerfile, target: tools }
    container_name: knarr-rig-wan
    command: route
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    sysctls: { net.ipv4.ip_forward: 1, net.ipv4.conf.all.rp_filter: 0, net.ipv4.conf.default.rp_filter: 0 }
    networks:
      a: { ipv4_address: 198.18.1.2 }
      b: { ipv4_address: 198.18.2.2 }
      c: { ipv4_address: 198.18.3.2 }

  region-a:
    <<: *region
    container_name: knarr-rig-region-a
    networks: { a: { ipv4_address: 198.18.1.10 } }
  region-b:
    <<: *region
    container_name: knarr-rig-region-b
    networks: { b: { ipv4_address: 198.18.2.10 } }
    volumes: ["..:/src:ro", "region-b:/b"] # keeps the tmpfs mounted while the worker restarts
  region-c:
    <<: *region
    container_name: knarr-rig-region-c
    networks: { c: { ipv4_address: 198.18.3.10 } }

  keys: # creates all keys once, and ends
    <<: *tools
    container_name: knarr-rig-keys
    command: make-keys
    network_mode: none
    volumes: ["..:/src:ro", "keys:/etc/knarr", "./conf:/etc/openviking:ro", "clock:/clock"]

  server:
    <<: *knarr
    build: { context: .., dockerfile: docker/Dockerfile, target: knarr }
    container_name: knarr-rig-server
    network_mode: service:region-a
    stop_grace_period: 20s
    volumes: ["region-a:/var/lib/knarr", "keys:/etc/knarr:ro", "./conf:/etc/openviking:ro", "clock:/clock:ro"]
    depends_on: { keys: { condition: service_completed_successfully }, region-a: { condition: service_started } }

  worker-b:
    <<: *knarr
    container_name: knarr-rig-worker-b
    command: knarr-worker --config /etc/openviking/region-b.conf
    healthcheck: { disable: true }
    network_mode: service:region-b
    volumes: ["region-b:/var/lib/knarr", "keys:/etc/knarr:ro", "./conf:/etc/openviking:ro", "clock:/clock:ro"]
    depends_on: { keys: { condition: service_completed_successfully }, region-b: { condition: service_started } }

  store-c:
    <<: *tools
    container_name: knarr-rig-store-c
    command: store
    network_mode: service:region-c
    volumes: ["..:/src:ro", "region-c:/store"]
    depends_on: [region-c]

  client:
    <<: *tools
    container_name: knarr-rig-client
    network_mode: service:region-a
    volumes: ["..:/src:ro", "history:/history", "keys:/etc/knarr:ro", "./conf:/etc/openviking:ro", "clock:/clock"]
    depends_on: [region-a]

  checker: # can read the files of each region
    <<: *tools
    container_name: knarr-rig-checker
    network_mode: service:region-c
    volumes: ["..:/src:ro", "history:/history", "region-a:/a:ro", "region-b:/b:ro"]
    depends_on: [region-c]

networks:
  a: { <<: *routed, ipam: { config: [{ subnet: 198.18.1.0/24 }] } }
  b: { <<: *routed, ipam: { config: [{ subnet: 198.18.2.0/24 }] } }
  c: { <<: *routed, ipam: { config: [{ subnet: 198.18.3.0/24 }] } }

volumes:
  region-a:
  region-b: { driver_opts: { type: tmpfs, device: tmpfs, o: "size=256m,uid=1934,gid=1934,mode=750" } } # too small for versions
  region-c:
  clock:
  history:
  keys:
