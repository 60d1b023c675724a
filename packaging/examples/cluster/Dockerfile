# etcd and HAProxy for compose.yaml, and Ceph for store.yaml, from Debian's packages.
ARG BASE=debian:bookworm-slim
FROM ${BASE} AS cluster-tools
COPY cmake/packages.sh /
RUN . /packages.sh && packages_install etcd-server haproxy

FROM ${BASE} AS cluster-store
COPY cmake/packages.sh /
RUN . /packages.sh && packages_install python3 $packages_ceph && install -d -o ceph -g ceph /store
USER ceph
