# A node in a container. From the checkout: docker build --file deploy/docker/Dockerfile --tag quoin .
FROM node:26-bookworm-slim AS build
WORKDIR /source
COPY . .
RUN npm ci --no-audit --no-fund
RUN npm pack --pack-destination /tmp
RUN npm install --global --prefix /opt/quoin --omit=dev --no-audit --no-fund /tmp/quoin-*.tgz

FROM node:26-bookworm-slim
COPY --from=build /opt/quoin /opt/quoin
COPY deploy/docker/quoin.yaml /etc/quoin/quoin.yaml
RUN ln -s /opt/quoin/bin/quoin /usr/local/bin/quoin
RUN install --directory --owner=node --group=node /var/lib/quoin
USER node
WORKDIR /var/lib/quoin
VOLUME /var/lib/quoin
EXPOSE 7001 8001 9001 26379
ENTRYPOINT ["quoin"]
CMD ["start", "--restart", "--config", "/etc/quoin/quoin.yaml"]
