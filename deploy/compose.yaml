# Three sites of one node each on one machine, for trying. Each service waits for its own enrolment:
#
#   make build && deploy/ca-bundle && docker build -f deploy/Dockerfile -t osteon .
#   docker compose -f deploy/compose.yaml run --rm a1 init --name a1 --site a
#   docker compose -f deploy/compose.yaml up -d a1
#   for site in b c; do
#     token=$(docker compose -f deploy/compose.yaml exec a1 /osteon token create --site $site --json | sed -n 's/.*"token": *"\([^"]*\)".*/\1/p')
#     docker compose -f deploy/compose.yaml run --rm ${site}1 join "$token" --name ${site}1
#     docker compose -f deploy/compose.yaml up -d ${site}1
#   done
#
# Scanners: ports 11112, 11113, 11114 of 127.0.0.1. AEs are registered with: docker compose exec a1 /osteon ae add ...
# DICOMweb answers only inside each container, and needs a token: osteon token create --http ...
x-node: &node
  image: osteon
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 60s

services:
  a1:
    <<: *node
    environment: {OSTEON_LINK: "0.0.0.0:7400", OSTEON_ADVERTISE: "a1:7400", OSTEON_DIMSE: "0.0.0.0:11112"}
    ports: ["127.0.0.1:11112:11112"]
    volumes: ["a1:/data"]
  b1:
    <<: *node
    environment: {OSTEON_LINK: "0.0.0.0:7400", OSTEON_ADVERTISE: "b1:7400", OSTEON_DIMSE: "0.0.0.0:11112"}
    ports: ["127.0.0.1:11113:11112"]
    volumes: ["b1:/data"]
  c1:
    <<: *node
    environment: {OSTEON_LINK: "0.0.0.0:7400", OSTEON_ADVERTISE: "c1:7400", OSTEON_DIMSE: "0.0.0.0:11112"}
    ports: ["127.0.0.1:11114:11112"]
    volumes: ["c1:/data"]

volumes: {a1: {}, b1: {}, c1: {}}
