# Three nodes on one machine, to try dfs. docs/containers.md explains it.
#
# --insecure lets everybody who reaches a node do everything. So the nodes have a network of their own, and only
# this machine can reach the web console.
name: dfs

x-node: &node
  image: dfs:0.6.0
  entrypoint: [dfsnode, --insecure, --bootstrap-expect=3, "--join=n1,n2,n3"]
  restart: unless-stopped
  stop_grace_period: 1m

services:
  n1:
    <<: *node
    command: [--name=n1]
    volumes: ["n1:/var/lib/dfs"]
    ports: ["127.0.0.1:7480:7480"]
  n2:
    <<: *node
    command: [--name=n2]
    volumes: ["n2:/var/lib/dfs"]
  n3:
    <<: *node
    command: [--name=n3]
    volumes: ["n3:/var/lib/dfs"]

volumes:
  n1:
  n2:
  n3:
