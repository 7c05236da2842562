# SPDX-License-Identifier: Apache-2.0
# drover's Debian package in an image. From the top of the checkout, after tools/release:
#   docker build -f tools/packaging/Dockerfile -t drover build/dist
ARG BASE=debian:12-slim
FROM ${BASE}

COPY drover_*.deb /tmp/
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends ca-certificates skopeo tini /tmp/drover_*.deb \
 && cp /usr/share/drover/container.hcl /etc/drover.d/agent.hcl \
 && rm -rf /tmp/drover_*.deb /var/lib/apt/lists/*

VOLUME /var/lib/drover
EXPOSE 4646 4647 4648 4648/udp
STOPSIGNAL SIGINT
# Tasks and plugins outlive the agent by design, so the container needs an init process to reap them.
ENTRYPOINT ["tini", "--", "drover"]
CMD ["agent", "-config", "/etc/drover.d"]
