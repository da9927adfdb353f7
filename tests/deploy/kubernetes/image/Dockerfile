# An image that knows nothing about Leasekeeper. It stands in for the reader's server, job and nginx.
ARG BASE_IMAGE=debian:bookworm-slim
FROM ${BASE_IMAGE}
RUN apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
        gunicorn nginx-light python3-pymysql >/dev/null
WORKDIR /code
COPY --chown=nobody:nogroup app.py migrate.py ./
USER nobody
