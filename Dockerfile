# The image for all processes of a vertex (deploy/compose.yaml), for the relay (relay/compose.yaml), and for `vertex init`.
# Its context is a checkout, or the folder with a wheel that `vertex image` writes.
# To use the same Python and C library again later, pin this by its digest. Debian's tpm2-tools are not pinned.
ARG BASE_IMAGE=python:3.12-slim
FROM $BASE_IMAGE AS dependencies
COPY requirements.lock .
RUN python -m venv /venv && /venv/bin/pip install --no-cache-dir --require-hashes -r requirements.lock

FROM dependencies AS build
COPY requirements/sbom.lock .
RUN python -m venv /tools && /tools/bin/pip install --no-cache-dir --no-compile --require-hashes -r sbom.lock
WORKDIR /build
COPY . .
RUN if [ -e pyproject.toml ]; then /tools/bin/hatchling build --target wheel --directory .; fi \
    && /venv/bin/pip install --no-cache-dir --no-index --no-compile ./*.whl \
    && /tools/bin/cyclonedx-py environment --output-file sbom.json /venv/bin/python \
    && /venv/bin/python -m deploy.sbom sbom.json \
    && mkdir /app && chmod 0755 manage.py && chmod 0644 LICENSE requirements.lock \
    && mv ./*.whl sbom.json manage.py LICENSE requirements.lock /app

FROM $BASE_IMAGE
# For the optional root key in a TPM (docs/run/keystore.md).
RUN apt-get update -q && apt-get install -y -q --no-install-recommends tpm2-tools && rm -rf /var/lib/apt/lists/*
# User and group have fixed ids, because orchestrators refer to them.
RUN groupadd --gid 10001 vertex \
    && useradd --no-log-init --uid 10001 --gid vertex --home-dir /nonexistent --no-create-home --shell /usr/sbin/nologin vertex \
    && install -d -o vertex -g vertex -m 0700 /keystore
COPY --from=dependencies /venv /venv
COPY --from=build /app /app
WORKDIR /app
ENV PATH=/venv/bin:/app:$PATH \
    PYTHONPATH=/app \
    PYTHONUNBUFFERED=1 \
    PYTHONDONTWRITEBYTECODE=1 \
    OPENBLAS_NUM_THREADS=1 \
    VERTEX_STATIC_ROOT=/app/staticfiles
# Without an index, pip fails if the lock lacks a dependency of the wheel.
RUN pip install --no-cache-dir --no-index ./*.whl && pip check \
    && DATABASE_URL=postgresql://build@localhost/build REDIS_URL=redis://localhost VERTEX_SECRET_KEY=this-key-only-lets-the-settings-load \
    vertex collectstatic --no-input
ARG VERSION=unreleased REVISION=unknown
LABEL org.opencontainers.image.title=Vertex \
    org.opencontainers.image.description="A self-hosted MPC node that can change its quorum safely" \
    org.opencontainers.image.licenses=Apache-2.0 \
    org.opencontainers.image.version=$VERSION \
    org.opencontainers.image.revision=$REVISION
USER vertex
EXPOSE 8000 8900
HEALTHCHECK --interval=15s --start-period=60s CMD ["python", "-m", "vertex.probe", "web", "--started"]
CMD ["python", "-m", "server", "web", "--host", "0.0.0.0"]
