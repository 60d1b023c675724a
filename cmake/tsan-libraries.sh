#!/bin/sh
# cmake/tsan-libraries.sh DIRECTORY - libzmq and czmq, built there from Debian's
# source with the thread sanitizer (about a minute).
#
# With the packaged libraries it reports false races, and suppressing
# them hides real ones: the stack of every actor runs through libczmq.  Then
#     cmake --preset tsan && cmake --build --preset tsan && ctest --preset tsan
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
. "$root/cmake/tools.sh"
mkdir -p "$1"
prefix=$(cd "$1" && pwd)
[ ! -f "$prefix/complete" ] || exit 0
packages_install $packages_build $packages_tsan
toolchain_prepare

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
packages_unpack zeromq3 czmq
export CMAKE_POLICY_VERSION_MINIMUM=3.5 # without this, CMake 4 refuses libzmq and czmq

# The simulator replaces functions of libzmq, so Clang must not inline them into their callers there.
flags="-fsanitize=thread -g -O1 -fsemantic-interposition"

build()
{
    cmake -G Ninja -S "$1" -B "build-$2" -DCMAKE_BUILD_TYPE=RelWithDebInfo \
        -DCMAKE_C_FLAGS="$flags" -DCMAKE_CXX_FLAGS="$flags" \
        -DCMAKE_INSTALL_PREFIX="$prefix" -DCMAKE_INSTALL_LIBDIR=lib -DCMAKE_PREFIX_PATH="$prefix" \
        -DENABLE_CPACK=OFF -DENABLE_DRAFTS=OFF -DWITH_DOCS=OFF "$3" "$4" >/dev/null
    ninja -C "build-$2" install >/dev/null
}

build zeromq3-* zmq -DBUILD_TESTS=OFF -DWITH_LIBSODIUM=ON
build czmq-* czmq -DBUILD_TESTING=OFF -DENABLE_CURVE=ON
touch "$prefix/complete"
