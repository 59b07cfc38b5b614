# One image for the coordinator, the service signer and the demo's nodes. Only the command differs (compose.yaml).
# Build it from the checkout: docker build --file docker/Dockerfile --tag quorate:0.9.0 .
# docs/operators/containers.md explains how to pin the base image by its digest, and how to configure pip.
ARG PYTHON_IMAGE=python:3.14.8-slim-trixie

FROM ${PYTHON_IMAGE} AS packages
WORKDIR /opt/quorate
COPY bin/ bin/
COPY requirements/ requirements/
# Every package is pinned by its hash. The build secrets are optional and are not stored in any layer.
RUN --mount=type=secret,id=pip.conf,target=/etc/pip.conf --mount=type=secret,id=pip.pem \
    python -m bin._bootstrap run package
COPY . .
# This is the same package that users install. pyproject.toml lists its contents. The dependencies are compiled now,
# because on a read-only file system every process would compile them again.
RUN QUORATE_DISTRIBUTION=1 .venv-package/bin/python -m hatchling build -t wheel -d /tmp/wheel \
    && .venv/bin/python -m pip install --quiet --no-index --no-deps /tmp/wheel/*.whl \
    && .venv/bin/python -m compileall -q .venv/lib

FROM ${PYTHON_IMAGE}
# Backups and restores run pg_dump and pg_restore. Debian's archive keeps only a package's newest version.
# hadolint ignore=DL3008
RUN command -v pg_restore || { apt-get update \
    && apt-get install --yes --no-install-recommends postgresql-client && rm -rf /var/lib/apt/lists/*; }
RUN groupadd --gid 10001 quorate \
    && useradd --uid 10001 --gid 10001 --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin quorate \
    && install --directory --owner 10001 --group 10001 --mode 700 /var/lib/quorate /var/backups/quorate /demo
COPY --from=packages /opt/quorate/.venv/ /opt/quorate/.venv/
# The path of the packages contains Python's version.
RUN ln -s /opt/quorate/.venv/lib/python3*/site-packages/quorate/tree /opt/quorate/tree
WORKDIR /opt/quorate/tree
# The file system is read-only, so nothing may be written next to the code.
ENV PATH=/opt/quorate/.venv/bin:$PATH \
    PYTHONDONTWRITEBYTECODE=1 \
    PYTHONUNBUFFERED=1 \
    DJANGO_SETTINGS_MODULE=config.settings.production
USER 10001:10001
EXPOSE 8000
# The coordinator's health check. compose.yaml disables it for the other services, and lists 127.0.0.1 in
# ALLOWED_HOSTS.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 \
    CMD ["python", "-c", "import urllib.request as r; r.urlopen('http://127.0.0.1:8000/readyz', timeout=4)"]
CMD ["quorate", "web", "--host", "0.0.0.0", "--port", "8000"]
