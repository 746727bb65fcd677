# An image of firedrill itself, for machines on which its binary does not run: macOS and Windows. It also has Docker's
# client with Compose, for scenarios with `compose`, and an SSH client, for engines at ssh:// addresses. Python and its
# libraries are for the clients that `firedrill new` writes.
#
#   docker build --tag firedrill --file packaging/Dockerfile FOLDER      (FOLDER contains the static binary `firedrill`)
ARG BASE=python:3.15-alpine
FROM ${BASE}
RUN apk add --no-cache docker-cli docker-cli-buildx docker-cli-compose git openssh-client \
 && pip install --no-cache-dir aio-pika==10.2.11 aiokafka==0.15.0 pymongo==4.21.0
COPY firedrill /usr/local/bin/firedrill
ENTRYPOINT ["/usr/local/bin/firedrill"]
CMD ["--help"]
