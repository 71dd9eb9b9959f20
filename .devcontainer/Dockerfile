FROM python:3.12-slim
# conda-forge's servers are locked only for x86-64, so this uses Debian's, which also run on Apple silicon.
# The second line of packages is for `make check` (tests/packages.py).
RUN apt-get update -q \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends \
        git make npm postgresql procps redis-server sudo \
        chromium curl jq libatomic1 pgbouncer softhsm2 \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --create-home --shell /bin/bash developer \
    && echo 'developer ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/developer
ENV VERTEX_SERVERS=installed
USER developer
