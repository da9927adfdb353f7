# leasekeeperd and leasekeeper, also as a replacement for HashiCorp's image where that runs `vault agent`.
# Build context: the top of the tree. The image has no package manager; to add packages, build with --target debian.
ARG BASE_IMAGE=debian:bookworm-slim

# The steps up to libcommon.a are identical in the agent's, the app's and the provisioner's Dockerfile, so Docker runs them once.
FROM ${BASE_IMAGE} AS build
RUN apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
        gcc make pkg-config libc6-dev libevent-dev libcurl4-openssl-dev libjansson-dev libssl-dev libsystemd-dev \
        libmariadb-dev libmariadb-dev-compat >/dev/null
# Warnings from another compiler must not fail the build. The programs are stripped, so they need no debug information.
ENV WERROR="" OPT="-O2 -g0"
WORKDIR /src
COPY Makefile ./
COPY common common
RUN make -j2 BUILD=/out /out/libcommon.a
COPY agent agent
RUN make -j2 BUILD=/out /out/leasekeeperd && strip /out/leasekeeperd
# The linker warns about user lookups in a static program. standalone.c restricts them to files, so they load no library.
RUN make -j2 BUILD=/out /out/standalone/leasekeeper && strip /out/standalone/leasekeeper
COPY compose/agent/client-licenses.sh LICENSE ./
RUN sh client-licenses.sh /out/client-licenses
COPY compose/agent/su-exec.c ./
RUN gcc -O2 -Wall -Wextra -D_FORTIFY_SOURCE=2 -fstack-protector-strong -Wl,-z,relro,-z,now -s -o /out/su-exec su-exec.c

FROM ${BASE_IMAGE} AS debian
# The user vault and the directories below /vault are those of HashiCorp's image. Our default user can write there too.
RUN apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
        libevent-2.1-7 libevent-pthreads-2.1-7 libcurl4 libjansson4 libssl3 libsystemd0 \
        busybox ca-certificates curl jq procps tzdata >/dev/null && \
    dpkg-divert --quiet --local --rename /usr/bin/pgrep && \
    rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/apt /var/log/dpkg.log && \
    groupadd -g 64013 leasekeeper && useradd -u 64013 -g 64013 -d / -s /usr/sbin/nologin leasekeeper && \
    groupadd -g 64014 notes && useradd -u 64014 -g 64014 -d / -s /usr/sbin/nologin notes && \
    groupadd -o -g 1000 vault && useradd -o -r -u 100 -g 1000 -d /home/vault -s /usr/sbin/nologin vault && \
    install -d -m 0775 -o 100 -g 64013 /home/vault /vault /vault/config /vault/file /vault/logs && \
    ln -s /usr/sbin/leasekeeperd /usr/bin/vault && ln -s /usr/sbin/leasekeeperd /usr/bin/bao
ARG VERSION=dev
COPY compose/sbom.sh LICENSE agent/template/UNICODE-NOTICE.txt /usr/share/doc/leasekeeper/
COPY --from=build /out/client-licenses /usr/share/doc/leasekeeper/client-licenses
COPY compose/agent/docker-entrypoint.sh /usr/local/bin/
# pkill is a link to pgrep.
COPY compose/agent/pgrep.sh /usr/bin/pgrep
# A volume on /opt/leasekeeper inherits the directory's owner, so that the entry point can copy the client there.
RUN chmod 0755 /usr/local/bin/docker-entrypoint.sh /usr/bin/pgrep && install -d -o 64013 -g 64013 /opt/leasekeeper && \
    cd /usr/share/doc/leasekeeper && chmod 0644 LICENSE UNICODE-NOTICE.txt && \
    ./sbom.sh leasekeeper-agent ${VERSION} leasekeeper=${VERSION}@Apache-2.0 $(cat client-licenses/components) >sbom.spdx.json && rm sbom.sh
COPY --from=build /out/leasekeeperd /out/su-exec /usr/sbin/
COPY --from=build /out/standalone/leasekeeper /usr/bin/
USER 64013:64013
ENTRYPOINT ["/usr/local/bin/docker-entrypoint.sh"]
CMD ["-config", "/etc/leasekeeper/agent.hcl"]

FROM debian AS minimal
USER root
ARG VERSION=dev
COPY compose/sbom.sh compose/agent/minimal-root.sh /tmp/
RUN sh /tmp/minimal-root.sh /minimal && DPKG_ADMINDIR=/minimal/var/lib/dpkg \
    sh /tmp/sbom.sh leasekeeper-agent ${VERSION} leasekeeper=${VERSION}@Apache-2.0 \
        $(cat /usr/share/doc/leasekeeper/client-licenses/components) >/minimal/usr/share/doc/leasekeeper/sbom.spdx.json

FROM scratch
ARG VERSION=dev
LABEL org.opencontainers.image.title="leasekeeper-agent" \
      org.opencontainers.image.description="Keeps short-lived credentials from Vault for other programs" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.leasekeeper.sbom="/usr/share/doc/leasekeeper/sbom.spdx.json"
COPY --from=minimal /minimal /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
USER 64013:64013
# minimal-root.sh finds the libraries with ldd, which can fail under emulation, and no test runs another platform's image.
RUN { leasekeeperd -version && leasekeeper --version && curl --version && jq --version && pkill --version; } >/dev/null
ENTRYPOINT ["/usr/local/bin/docker-entrypoint.sh"]
CMD ["-config", "/etc/leasekeeper/agent.hcl"]
