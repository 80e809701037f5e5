# In the root of the repository: docker build -f deploy/docker/Dockerfile -t skein-server .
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
# A user that the platform picks is in group 0.
RUN ln -s /opt/skein/bin/skein.js /usr/local/bin/skein && install -d -o 1000 -g 0 -m 770 /data
USER 1000:1000
WORKDIR /data
VOLUME /data
EXPOSE 6379 8079
# Swarm and others restart an unhealthy container, so this asks only whether the server lives.
HEALTHCHECK --interval=10s --timeout=10s --retries=12 --start-period=5m CMD ["skein", "health", "--live"]
# No shell stands in between, so the server gets SIGTERM. The arguments of `docker run` are further settings.
ENTRYPOINT ["skein", "/etc/skein/skein.conf"]
