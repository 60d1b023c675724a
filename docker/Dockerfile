# knarr in a container: its programs, the libraries they load, their licenses and the time zones, but not even a shell.
#
#     docker build -f docker/Dockerfile -t knarr .
#     docker run -d -v knarr:/var/lib/knarr --name knarr knarr
#
# knarrd reads /etc/openviking/ov.conf and keeps its files in /var/lib/knarr, as user 1934.  The rest may be read-only.
# A worker is the same image with another command: knarr-worker --config FILE, and without the health check.
ARG BASE=debian:bookworm-slim

FROM ${BASE} AS packages
WORKDIR /src
COPY cmake/packages.sh cmake/tools.sh cmake/
RUN root=/src && . cmake/tools.sh && packages_install $packages_build ca-certificates tzdata && toolchain_prepare
ENV CC=clang-22 PATH=/src/build/venv/bin:$PATH

FROM packages AS build
COPY . .
RUN cmake --preset release && cmake --build --preset release && \
    docker/collect build/release/bin /image

FROM scratch AS program
COPY --from=build /image /
USER 1934:1934
WORKDIR /var/lib/knarr
# An empty key is an error.  Without the variable, the key in http.conf would be the variable's name.
ENV HOME=/var/lib/knarr PATH=/usr/bin KNARR_ROOT_KEY=
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["knarr", "health"]
CMD ["knarrd"]

# The tools of docker/rig: the links between regions, an object store, clients and a checker.  The scripts expect the
# sources at /src.
FROM build AS build-tools
RUN cmake --preset dev -DKNARR_STORIES=OFF && cmake --build --preset dev --target workload history_check wan

FROM ${BASE} AS tools
COPY cmake/packages.sh /rig/
RUN . /rig/packages.sh && packages_install $packages_rig_tools && cp /usr/lib/*/faketime/libfaketimeMT.so.1 /rig/
COPY --from=build-tools /image /knarr
RUN tar -C /knarr -c usr lib | tar -C / -x --keep-directory-symlink --skip-old-files
COPY --from=build-tools /src/build/dev/bin/workload /src/build/dev/bin/history_check /src/build/dev/bin/wan /usr/bin/
ENV PATH=$PATH:/src/docker/parts PYTHONPATH=/src/tests/services:/src/tests/stories PYTHONDONTWRITEBYTECODE=1

# The last stage is the default target.
FROM program AS knarr
