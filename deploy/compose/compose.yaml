# One host of a cluster of three: a metadata server, a storage server and a gateway. The same file serves all three hosts;
# `.env` beside it says what differs. docs/operating/packages.md has the steps.
#
#     HOST=node1.example.org      this host's name or IP address, at which the others reach it
#     LISTEN=0.0.0.0              only if that name is a loopback address on the host itself, as Debian sets it up
#     DISKS=/srv/disk-0:/disks/0  its disk; for more disks, extend the storage server below

name: strongroom

# Keys in swap would outlive a destruction. With cgroup v2, equal limits allow no swap. These are beyond any host's memory.
x-no-swap: &no-swap
  mem_limit: 1048576g
  memswap_limit: 1048576g

x-server: &server
  image: ${IMAGE:-localhost/strongroom:latest}
  # The other hosts connect to the servers at the host's own address.
  network_mode: host
  restart: unless-stopped
  stop_grace_period: 90s
  read_only: true
  cap_drop: [ALL]
  security_opt:
    - no-new-privileges:true
    # Allows io_uring. Without it, threads serve the disks.
    - seccomp=../container/seccomp.json
  <<: *no-swap
  ulimits:
    nofile: 262144
    memlock: -1

services:
  metadata:
    <<: *server
    entrypoint: [sh, -c]
    command:
      - join-once metadata /tokens/metadata && exec strongroom metadata --config "$$STRONGROOM_DATA/metadata.toml"
    environment:
      STRONGROOM_DATA: /var/lib/strongroom
      STRONGROOM_ADVERTISE: ${HOST:?}:9011
      STRONGROOM_LISTEN: ${LISTEN:-${HOST}}:9011
      STRONGROOM_ADMIN: ${LISTEN:-${HOST}}:9012
      STRONGROOM_HEALTH: ${LISTEN:-${HOST}}:9013
    volumes:
      - metadata:/var/lib/strongroom
      - ./tokens:/tokens:ro

  storage:
    <<: *server
    entrypoint: [sh, -c]
    command:
      - join-once storage /tokens/storage --disks /disks/0 && exec strongroom storage --config "$$STRONGROOM_DATA/storage.toml"
    environment:
      STRONGROOM_DATA: /var/lib/strongroom
      STRONGROOM_ADVERTISE: ${HOST}:9100
      STRONGROOM_LISTEN: ${LISTEN:-${HOST}}:9100
      STRONGROOM_ADMIN: ${LISTEN:-${HOST}}:9101
      STRONGROOM_HEALTH: ${LISTEN:-${HOST}}:9102
    volumes:
      - storage:/var/lib/strongroom
      - ./tokens:/tokens:ro
      - ${DISKS:-/srv/disk-0:/disks/0}

  gateway:
    <<: *server
    entrypoint: [sh, -c]
    command:
      - join-once gateway /tokens/gateway && exec strongroom gateway --config "$$STRONGROOM_DATA/gateway.toml"
    environment:
      STRONGROOM_DATA: /var/lib/strongroom
      STRONGROOM_ADVERTISE: ${HOST}:9001
      STRONGROOM_S3_TLS: ${LISTEN:-${HOST}}:9443
      STRONGROOM_ADMIN: ${LISTEN:-${HOST}}:9001
      STRONGROOM_HEALTH: ${LISTEN:-${HOST}}:9002
    volumes:
      - gateway:/var/lib/strongroom
      - ./tokens:/tokens:ro

  # On one host, with COMPOSE_PROFILES=replication and REPLICATE_TO=SITE in `.env`.
  replication:
    image: ${IMAGE:-localhost/strongroom:latest}
    <<: *no-swap
    profiles: [replication]
    network_mode: host
    restart: unless-stopped
    # The command has no handler for SIGTERM, which the first process of a container would need.
    init: true
    read_only: true
    cap_drop: [ALL]
    security_opt:
      - no-new-privileges:true
    working_dir: /replication
    entrypoint: [sh, -c]
    command:
      - set -af && . ./environment && exec strongroom dataset replicate --to "$${SITE:?set REPLICATE_TO}" $$REPLICATION_OPTIONS
    environment:
      SITE: ${REPLICATE_TO:-}
    volumes:
      - ./replication:/replication:ro

volumes:
  metadata:
  storage:
  gateway:
