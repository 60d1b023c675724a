# etcd and HAProxy for compose.yaml, from Debian's packages.
ARG BASE=debian:bookworm-slim
FROM ${BASE} AS cluster-tools
COPY cmake/packages.sh /
RUN . /packages.sh && packages_install etcd-server haproxy
