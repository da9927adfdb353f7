# Oracle's MySQL 8.4 or later, which Debian has only in sid. Build context: the top of the tree.
ARG SID_IMAGE=debian:sid-slim

FROM ${SID_IMAGE}
ARG VERSION=dev
LABEL org.opencontainers.image.title="leasekeeper-mysql" \
      org.opencontainers.image.description="MySQL, with a start-up that makes its data and certificate" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="GPL-2.0-only" \
      org.leasekeeper.sbom="/usr/share/doc/leasekeeper/sbom.spdx.json"
# Create the users before the package does, because the stack relies on their IDs. MySQL authenticates the provisioner by its ID.
RUN groupadd -g 64012 mysql && useradd -u 64012 -g 64012 -d / -s /usr/sbin/nologin mysql && \
    groupadd -g 64016 provisioner && useradd -u 64016 -g 64016 -d / -s /usr/sbin/nologin provisioner && \
    printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod 0755 /usr/sbin/policy-rc.d && \
    apt-get -o Acquire::Check-Valid-Until=false update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq \
        --no-install-recommends mysql-server mysql-client openssl >/dev/null && \
    rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/apt /var/log/dpkg.log /var/lib/mysql /usr/sbin/policy-rc.d && \
    install -d -m 0700 -o 64012 -g 64012 /var/lib/db && install -d -m 0755 -o 64012 -g 64012 /run/db
COPY compose/sbom.sh /usr/share/doc/leasekeeper/
RUN cd /usr/share/doc/leasekeeper && ./sbom.sh leasekeeper-mysql ${VERSION} >sbom.spdx.json && rm sbom.sh
COPY compose/mysql/start.sh /usr/bin/start
COPY compose/db-certificate.sh /usr/bin/db-certificate
RUN chmod 0755 /usr/bin/start /usr/bin/db-certificate && ln -sf mysql /usr/bin/mariadb
USER 64012:64012
ENTRYPOINT ["/usr/bin/start"]
