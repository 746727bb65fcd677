# RabbitMQ 3.10 from Debian, with the management plugin.
FROM debian:bookworm
RUN printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod 755 /usr/sbin/policy-rc.d \
    && apt-get update --quiet --quiet \
    && apt-get install --yes --quiet --quiet --no-install-recommends rabbitmq-server \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /var/lib/rabbitmq/.erlang.cookie \
    && echo '[rabbitmq_management].' >/etc/rabbitmq/enabled_plugins
COPY entrypoint /entrypoint
USER rabbitmq
WORKDIR /var/lib/rabbitmq
# Idle schedulers sleep, so that three nodes fit on a small machine.
ENV PATH=/usr/lib/rabbitmq/bin:/usr/bin:/bin RABBITMQ_LOGS=- RABBITMQ_CONFIG_FILE=/var/lib/rabbitmq/rabbitmq.conf \
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="+sbwt none +sbwtdcpu none +sbwtdio none"
ENTRYPOINT ["/entrypoint"]
