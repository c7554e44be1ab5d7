# Built from the root of the repository: docker build -t halod -f examples/deploy/Dockerfile .
ARG NODE=node:26-alpine

# This stage runs on the builder's own processor, because npm can crash or hang under QEMU.
FROM --platform=${BUILDPLATFORM:-linux} ${NODE} AS build
WORKDIR /source
# .dockerignore lets in only what the build needs.
COPY . .
RUN npm ci --no-audit --no-fund && npm pack --silent --ignore-scripts
ARG TARGETARCH
# Installing the tarball would ignore the lockfile, and take the newest versions of all dependencies.
RUN tar -xzf halod-*.tgz && cp package-lock.json package && cd package && npm_config_cpu=$(echo "$TARGETARCH" | sed s/amd64/x64/) npm ci --omit=dev --ignore-scripts --no-audit --no-fund

FROM ${NODE}
# Here halod finds the drivers for sources that a derived image installs globally.
COPY --from=build /source/package /usr/local/lib/node_modules/halod
RUN ln -s ../lib/node_modules/halod/dist/lib/cli/main.js /usr/local/bin/halod && mkdir /data && chown 1000:1000 /data
# The user "node", as a number, so that Kubernetes can tell that it is not root.
USER 1000:1000
VOLUME /data
EXPOSE 7400
# To keep everything in memory, set HALOD_DATA=false.
ENV NODE_ENV=production HALOD_HOST=:: HALOD_DATA=/data
# On SIGTERM, which `docker stop` sends, the node hands over slots and clients. Allow 75 s for it: docker stop --time 75.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=3s --start-period=30s CMD wget -q -O /dev/null http://127.0.0.1:${HALOD_PORT:-7400}/livez || exit 1
ENTRYPOINT ["halod"]
CMD ["start"]
