#!/bin/sh
# cmake/arm64.sh COMMAND... - runs a command of this project so that the command builds and tests for arm64.
#
#     cmake/arm64.sh cmake --preset release
#     cmake/arm64.sh cmake --build --preset release     the programs are in build/arm64/build/release/bin
#
# Debian's libraries for arm64 would replace some libraries of this machine.  So the command runs in a separate root of the
# same Debian release, as an ordinary user.  There, the compiler is a cross compiler, qemu runs each arm64 program, and
# build/ is build/arm64/build/.  The first call makes that root, and needs root or sudo.
#
# Exit status 77: this machine cannot do that.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
. "$root/cmake/packages.sh"
system=$root/build/arm64/root

# The qemu-user of Debian 12 lacks openat2.  The qemu-user of Debian 13 needs no library.
packages="
    crossbuild-essential-arm64 cmake ninja-build pkgconf:arm64 $packages_static_tools $packages_deb $packages_stories
    $(printf '%s:arm64 ' $packages_libraries $packages_static_libraries) qemu-user/trixie qemu-system-arm cpio
"

leave_out()
{
    echo "left out: the cross build for arm64 needs $*"
    exit 77
}

make_system()
{
    release=$(. /etc/os-release && echo "$VERSION_CODENAME")
    mirror=$(packages_sources deb | awk -v release="$release" '$3 == release { print $2; exit }')
    [ -n "$mirror" ] || leave_out "Debian's lists: run 'apt-get update'"
    packages_install debootstrap
    new=$system.new
    ask_for_password
    as_root rm -rf "$new"
    as_root debootstrap --variant=minbase "$release" "$new" "$mirror" >/dev/null
    { packages_sources deb && echo "deb $mirror trixie main"; } | sort -u | as_root tee "$new/etc/apt/sources.list" >/dev/null
    { apt-config dump Acquire && echo "APT::Default-Release \"/^$release/\";"; } | as_root tee "$new/etc/apt/apt.conf" >/dev/null
    as_root cp /etc/hosts "$new/etc/"
    as_root chroot "$new" sh -euc 'mkdir /knarr; useradd --uid 1000 builder; dpkg --add-architecture arm64'
    as_root mv "$new" "$system"
}

# The kernel and busybox are only unpacked, for tests/install/arm64_kernel.sh.
install_packages()
{
    ask_for_password
    as_root chroot "$system" env DEBIAN_FRONTEND=noninteractive sh -euc '
        apt-get -qq update
        apt-get -qq -y --no-install-recommends -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-unsafe-io install "$@"
        apt-get clean
        rm -rf /guest && mkdir /guest && cd /guest
        apt-get -qq -o APT::Sandbox::User=root download busybox-static:arm64 \
            $(apt-cache depends linux-image-arm64-16k:arm64 | sed -n "s/.*Depends: //p")
        for package in *.deb; do dpkg-deb --extract "$package" . && rm "$package"; done
        echo "$*" >/packages' sh $packages >/dev/null </dev/null
}

# The entry of binfmt_misc matches the header of an ELF file for arm64, and ends with the namespace.
# The flag P keeps argv[0], as in Debian's own entry: knarr passes some commands to knarrd under its own name.
enter='
    system=$1 root=$2
    shift 2
    mount -t binfmt_misc none "$system/mnt"
    printf %s ":arm64:M:18:\xb7\x00::$system/usr/bin/qemu-aarch64:FP" >"$system/mnt/register"
    mount -t proc none "$system/proc"
    for path in /dev /sys /etc/resolv.conf /etc/hosts; do mount --rbind $path "$system$path"; done
    mount --rbind "$root" "$system/knarr"
    mount --bind "$root/build/arm64/build" "$system/knarr/build"
    exec unshare --map-user=1000 --map-group=1000 --root="$system" --wd=/knarr "$@"
'

[ "$(uname -m)" = x86_64 ] && has_program apt-get || leave_out "Debian on x86-64"
unshare --map-root-user --pid --fork --mount-proc mount -t binfmt_misc none /mnt 2>/dev/null ||
    leave_out "Linux 6.7 or later, with user namespaces and binfmt_misc"
mkdir -p "$root/build/arm64/build"
[ -d "$system" ] || make_system
[ "$(cat "$system/packages" 2>/dev/null)" = "$(echo $packages)" ] || install_packages
exec unshare --map-root-user --mount --pid --fork --kill-child sh -euc "$enter" sh "$system" "$root" \
    env -u TMPDIR -u CMAKE_C_COMPILER_LAUNCHER PATH=/usr/sbin:/usr/bin HOME=/tmp LC_ALL=C.UTF-8 DEB_HOST_ARCH=arm64 \
    CC=aarch64-linux-gnu-gcc CXX=aarch64-linux-gnu-g++ PKG_CONFIG=aarch64-linux-gnu-pkg-config "$@"
