#!/bin/sh
# cmake/build-root.sh arm64 tests/install/arm64.sh tests|release - knarr on arm64.
#
#     tests      the unit tests and some stories under qemu-user, and the sandbox in a real kernel
#     release    the Debian package, and the static archive under qemu-user and in a real kernel
set -eu

tests()
{
    build/venv/bin/python -m pip install --quiet --requirement tests/requirements.txt
    cmake --preset dev >/dev/null
    cmake --build --preset dev --target unit_tests knarr knarrd knarr-worker knarr-gateway
    tests/install/arm64_kernel.sh build/dev/bin gateway_sandbox_test
    # qemu-user has no seccomp, and the root has neither object stores nor FUSE.
    ctest --preset dev -j "$(nproc)" -R '_test$|^stories/(compatibility|encryption|s3_api)$' -E /sandbox_test
}

release()
{
    files=$(mktemp -d)
    trap 'rm -rf "$files"' EXIT
    packaging/programs deb "$files"
    dpkg-deb --field "$files"/knarr_*_arm64.deb Depends | grep libczmq4
    apt-get --simulate --no-install-recommends install "$files"/knarr_*_arm64.deb >/dev/null
    dpkg-deb --extract "$files"/knarr_*_arm64.deb "$files/package"
    file "$files/package/usr/bin/knarrd" "$files"/package/usr/lib/libknarr.so.*.* | grep -c aarch64 | grep -qx 2
    tests/install/arm64_kernel.sh "$files/package/usr/bin"

    packaging/programs archive "$files"
    tar -C "$files" -xf "$files"/knarr-*-linux-aarch64.tar.xz
    tests/install/arm64_kernel.sh "$files"/knarr-*-linux-aarch64/bin
}

"$1"
