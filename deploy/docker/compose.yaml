# Runs a single server. Requires a file named `password` in this directory. See docs/guide/deployment.md.
name: skein
services:
  skein:
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    command: ["--requirepass-file", "/run/secrets/password", "--maxmemory", "256mb"]
    environment:
      SKEIN_AUTH_FILE: /run/secrets/password
    secrets: [password]
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:8079:8079"]
    volumes: ["data:/data"]
    # Checks readiness: Compose does not restart unhealthy containers, and other services can wait for a healthy one.
    healthcheck: {test: [CMD, skein, health], retries: 3}
    mem_limit: 1g
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 2m
    restart: unless-stopped
secrets:
  password:
    file: ./password
volumes:
  data:
