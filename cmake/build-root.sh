#!/bin/sh
# cmake/build-root.sh amd64|arm64 COMMAND... - runs a command of this project in a build root for that processor.
#
#     cmake/build-root.sh arm64 cmake --preset release
#     cmake/build-root.sh arm64 cmake --build --preset release     the programs are in build/arm64/build/release/bin
#
# A build root is a separate system of this machine's Debian release, so its libraries can be newer than the machine's, or
# for another processor.  The command runs there as an ordinary user, and its build/ is build/ARCH/build/.  The compiler is
# clang-22, and CMake comes from pip.  For arm64 on x86-64, clang cross-compiles, and qemu runs each arm64 program.
#
# The first call makes the root, with the security updates of that day, and needs root or sudo.
#
# Exit status 77: this machine cannot do that.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
. "$root/cmake/packages.sh"

case ${1-} in
    amd64 | arm64) ;;
    *)
        echo "usage: cmake/build-root.sh amd64|arm64 COMMAND..." >&2
        exit 2
        ;;
esac
architecture=$1
shift
system=$root/build/$architecture/root

leave_out()
{
    echo "left out: the build root for $architecture needs $*"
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
    { echo "deb $mirror $release main" && if $is_cross; then echo "deb $mirror trixie main"; fi; } | sort -u |
        as_root tee "$new/etc/apt/sources.list" >/dev/null
    packages_prepare_root "$new"
    { apt-config dump Acquire && echo "APT::Default-Release \"/^$release/\";"; } | as_root tee "$new/etc/apt/apt.conf" >/dev/null
    as_root cp /etc/hosts "$new/etc/"
    as_root chroot "$new" sh -euc "mkdir /knarr; useradd --uid 1000 builder; dpkg --add-architecture $architecture"
    as_root mv "$new" "$system"
}

# debootstrap knows nothing of security updates, so upgrade what it has installed.  By default, apt only warns of a list
# that it cannot fetch.  The kernel and busybox are only unpacked, for tests/install/arm64_kernel.sh.
install_packages()
{
    ask_for_password
    as_root chroot "$system" env DEBIAN_FRONTEND=noninteractive is_cross=$is_cross sh -euc '
        apt="apt-get -qq -y --no-install-recommends -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-unsafe-io"
        $apt --error-on=any update
        $apt dist-upgrade
        $apt install "$@"
        $apt clean
        if $is_cross; then
            for name in clang clang++; do ln -sf clang-22 /usr/bin/aarch64-linux-gnu-$name; done # the name sets the target
            rm -rf /guest && mkdir /guest && cd /guest
            $apt -o APT::Sandbox::User=root download busybox-static:arm64 \
                $(apt-cache depends linux-image-arm64-16k:arm64 | sed -n "s/.*Depends: //p")
            for package in *.deb; do dpkg-deb --extract "$package" . && rm "$package"; done
        fi
        echo "$*" >/packages' sh $packages >/dev/null </dev/null
}

# The entry of binfmt_misc matches the header of an ELF file for arm64, and ends with the namespace.
# The flag P keeps argv[0], as in Debian's own entry: knarr passes some commands to knarrd under its own name.
enter='
    root=$1 system=$2 is_cross=$3
    shift 3
    if $is_cross; then
        mount -t binfmt_misc none "$system/mnt"
        printf %s ":arm64:M:18:\xb7\x00::$system/usr/bin/qemu-aarch64:FP" >"$system/mnt/register"
    fi
    mount -t proc none "$system/proc"
    for path in /dev /sys /etc/resolv.conf /etc/hosts; do mount --rbind $path "$system$path"; done
    mount --rbind "$root" "$system/knarr"
    mount --bind "$system/../build" "$system/knarr/build"
    exec unshare --map-user=1000 --map-group=1000 --root="$system" --wd=/knarr "$@"
'

has_program apt-get || leave_out "Debian"
unshare --map-root-user --pid --fork --mount-proc true 2>/dev/null || leave_out "user namespaces"
packages="clang-22 python3-venv ninja-build $packages_static_tools $packages_deb $packages_stories
    $(printf "%s:$architecture " pkgconf $packages_libraries $packages_static_libraries)"
case $(dpkg --print-architecture):$architecture in
    "$architecture:$architecture")
        is_cross=false toolchain=
        ;;
    amd64:arm64)
        unshare --map-root-user --pid --fork --mount-proc mount -t binfmt_misc none /mnt 2>/dev/null ||
            leave_out "Linux 6.7 or later, with binfmt_misc"
        is_cross=true
        toolchain="DEB_HOST_ARCH=arm64 CC=aarch64-linux-gnu-clang CXX=aarch64-linux-gnu-clang++ PKG_CONFIG=aarch64-linux-gnu-pkg-config"
        # Clang takes the linker, libgcc and libstdc++ from crossbuild-essential.
        # The qemu-user of Debian 12 lacks openat2.  The qemu-user of Debian 13 needs no library.
        packages="crossbuild-essential-arm64 qemu-user/trixie qemu-system-arm cpio $packages"
        ;;
    *) leave_out "Debian on x86-64" ;;
esac

mkdir -p "$root/build/$architecture/build"
[ -d "$system" ] || make_system
[ "$(cat "$system/packages" 2>/dev/null)" = "$(echo $packages)" ] || install_packages
exec unshare --map-root-user --mount --pid --fork --kill-child sh -euc "$enter" sh "$root" "$system" $is_cross \
    env -u TMPDIR -u CC -u CXX -u CMAKE_C_COMPILER_LAUNCHER PATH=/usr/sbin:/usr/bin HOME=/tmp LC_ALL=C.UTF-8 $toolchain \
    sh -euc 'root=/knarr; . cmake/tools.sh; toolchain_prepare; exec "$@"' sh "$@"
