# An image of firedrill itself, for machines on which its binary does not run: macOS and Windows. The base image adds
# Docker's client with Compose, for scenarios with `compose`, and an SSH client, for engines at ssh:// addresses.
# Python and its libraries are for the clients that `firedrill new` writes.
#
#   docker build --tag firedrill --file packaging/Dockerfile FOLDER      (FOLDER contains the static binary `firedrill`)
ARG BASE=docker:28-cli
FROM ${BASE}
RUN apk add --no-cache python3 py3-pip \
 && pip install --no-cache-dir --break-system-packages aio-pika==10.2.1 aiokafka==0.15.0 pymongo==4.20.3
COPY firedrill /usr/local/bin/firedrill
ENTRYPOINT ["/usr/local/bin/firedrill"]
CMD ["--help"]
