# Build from the repository root: docker build -f deploy/docker/Dockerfile -t skein-server .
FROM node:26-slim AS build
WORKDIR /build
COPY . .
RUN npm ci --ignore-scripts --no-audit --no-fund && node build/build.ts && npm prune --omit=dev --omit=optional --ignore-scripts --no-audit --no-fund

FROM node:26-slim
COPY --from=build /build/package.json /build/LICENSE /opt/skein/
COPY --from=build /build/bin /opt/skein/bin
COPY --from=build /build/dist /opt/skein/dist
COPY --from=build /build/node_modules /opt/skein/node_modules
COPY deploy/docker/skein.conf /etc/skein/skein.conf
# A user ID assigned by the platform belongs to group 0.
RUN ln -s /opt/skein/bin/skein.js /usr/local/bin/skein && install -d -o 1000 -g 0 -m 770 /data
USER 1000:1000
WORKDIR /data
VOLUME /data
EXPOSE 6379 8079
# Checks only liveness, because Swarm and other orchestrators restart unhealthy containers.
HEALTHCHECK --interval=10s --timeout=10s --retries=12 --start-period=5m CMD ["skein", "health", "--live"]
# The exec form runs no shell, so the server receives SIGTERM. Arguments to `docker run` are additional settings.
ENTRYPOINT ["skein", "/etc/skein/skein.conf"]
