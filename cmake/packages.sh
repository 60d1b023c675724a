# packages.sh - the lists of Debian packages, and their installation.  Source this file.
#
#     . cmake/packages.sh
#     packages_install $packages_build $packages_test
#
# Only what is missing is installed, so a machine that has everything needs no
# network and no root.  Tests start their own servers, so the services of new
# packages are neither started nor left enabled.

packages_libraries="
    libc6-dev libzmq3-dev libczmq-dev libmsgpack-dev libjansson-dev libinih-dev liburiparser-dev
    libxxhash-dev libpcre2-dev libsqlite3-dev libpopt-dev libssl-dev libcurl4-openssl-dev
    libexpat1-dev uthash-dev libmicrohttpd-dev libzip-dev zlib1g-dev libargon2-dev libseccomp-dev
"
# cmake/tools.sh adds the compiler and CMake.
packages_build="ninja-build pkg-config $packages_libraries"

# Groups for the tests.  tests/parts.txt names the groups and the other packages of each part.
# Their Python libraries are in tests/requirements.txt.  Other users may be unable to reach build/venv, so they run Debian's python3.
packages_stories="python3 mount util-linux procps strace openssl unzip"
packages_disks="bindfs exfat-fuse exfatprogs ntfs-3g e2fsprogs xfsprogs btrfs-progs"
packages_ceph="radosgw ceph-mon ceph-osd ceph-common"
packages_swift="swift-proxy swift-account swift-container swift-object memcached"
packages_clients="curl rclone fuse3 cadaver davfs2 litmus s3cmd awscli python3-boto3 s3fs restic"
packages_browser="chromium chromium-driver"

# cpack finds the dependencies of the .deb with these tools.
packages_deb="dpkg-dev file"

# The quick tests: a formatter, linters, an S3-compatible service, a .deb, and the Python client on Debian's own interpreter.
packages_test="
    $packages_stories $packages_disks $packages_ceph
    clang-format clang-tidy-22 shellcheck git binutils $packages_deb mandoc restic rsync etcd-server
    python3-zmq python3-msgpack python3-fsspec python3-pip python3-setuptools python3-wheel
"

# Debian packages the runtime of Clang's sanitizers and of libFuzzer separately.  llvm-22 names the lines of a report.
packages_sanitizers="libclang-rt-22-dev llvm-22"

# cmake/tsan-libraries.sh builds libzmq and czmq from Debian's sources.
packages_tsan="$packages_sanitizers g++ dpkg-dev libsodium-dev"

# packaging/release: the static programs, and the Python client's wheel.
packages_static_tools="make autoconf automake libtool bison libtasn1-bin git xz-utils python3-pytest"
packages_static_libraries="libsodium-dev nettle-dev libtasn1-6-dev libzstd-dev" # Debian 13's OpenSSL needs zstd
packages_static="g++ $packages_static_tools $packages_static_libraries $packages_deb"
packages_release="git python3-pip python3-setuptools python3-wheel"

# Side by side with knarr in bench/: what people use today, and where time goes.
packages_bench="
    rsync lsyncd rclone s3cmd curl e2fsprogs mount util-linux procps
    nginx-light wrk restic time libfuse2 iproute2 $packages_ceph
"

# docker/rig: an engine where there is none, and what its containers have inside.
packages_rig="docker.io docker-compose debootstrap iptables python3"
packages_rig_tools="python3 iproute2 libfaketime $packages_swift"

has_program()
{
    command -v "$1" >/dev/null 2>&1
}

packages_missing()
{
    for package in "$@"; do
        dpkg-query -W -f='${db:Status-Abbrev}' "$package" 2>/dev/null | grep -q '^ii' ||
            echo "$package"
    done
}

as_root()
{
    if [ "$(id -u)" -eq 0 ]; then
        "$@"
    elif has_program sudo; then
        sudo -n "$@"
    else
        echo "This needs root or sudo: $*" >&2
        return 1
    fi
}

# as_root never asks.  Ask before, and only on a terminal.
ask_for_password()
{
    if [ "$(id -u)" -ne 0 ] && [ -t 0 ] && has_program sudo; then
        sudo -v
    fi
}

packages_present()
{
    dpkg-query -W -f='${db:Status-Status} ${binary:Package}\n' |
        awk '$1 != "not-installed" && $1 != "config-files" { print $2 }'
}

# Debian enables the services of a new package.  Static and masked units cannot be disabled.
services_disable()
{
    for package in "$@"; do
        for file in $(dpkg-query -L "$package" | grep -E '^(/etc/init.d|.*/systemd/system)/[^/@]+$'); do
            case $file in
                /etc/*) as_root update-rc.d "${file##*/}" disable || true ;;
                *) as_root systemctl disable "${file##*/}" || true ;;
            esac
        done
    done
}

packages_install()
{
    if ! has_program apt-get || ! has_program dpkg-query; then
        echo "This system has no apt, so nothing is installed. cmake/packages.sh has Debian's names of all packages."
        return 0
    fi
    missing=$(packages_missing "$@" | sort -u)
    [ -n "$missing" ] || return 0
    echo "These Debian packages will be installed, with their dependencies:"
    echo $missing | fold -s -w 96 | sed 's/^/    /'
    echo "No service of these packages will be started or stay enabled."
    ask_for_password
    # With the last two variables, systemd and System V's init ignore a package's request to start.
    apt="env DEBIAN_FRONTEND=noninteractive SYSTEMD_OFFLINE=1 RUNLEVEL=1"
    apt="$apt apt-get -qq -o Dpkg::Use-Pty=0 -o Acquire::Retries=3"
    log=$(mktemp)
    before=$(packages_present)
    apt_status=0
    { as_root $apt update && as_root $apt install -y --no-install-recommends $missing; } \
        >"$log" 2>&1 </dev/null || apt_status=1
    services_disable $(packages_present | grep -vxF "$before") >/dev/null 2>&1 </dev/null
    [ $apt_status -eq 0 ] || tail -n 30 "$log" >&2
    rm -f "$log"
    return $apt_status
}

# packages_sources deb|deb-src: print this machine's lines of apt for Debian and its security updates.
packages_sources()
{
    apt-get indextargets --no-release-info --format "$1"' $(REPO_URI) $(RELEASE) main' |
        grep "/debian[^/ ]*/ $(. /etc/os-release && echo "$VERSION_CODENAME")\(-security\)\? " | sort -u
}

# packages_prepare_root DIRECTORY: complete a root that debootstrap has made.  It gets Debian's security updates, which
# have Debian 12's clang-22, and this machine's own certificate authorities, which pip needs behind some proxies.
packages_prepare_root()
{
    packages_sources deb | sed -n "s/ [a-z]*-security / $(. "$1/etc/os-release" && echo "$VERSION_CODENAME")-security /p" |
        as_root tee -a "$1/etc/apt/sources.list" >/dev/null
    [ ! -d /usr/local/share/ca-certificates ] || as_root cp -RL /usr/local/share/ca-certificates "$1/usr/local/share"
}

# Unpacks Debian's sources, with the security updates, into the working directory.
packages_unpack()
{
    mkdir -p lists/partial
    packages_sources deb-src >sources.list
    apt="apt-get -qq -o Dir::Etc::sourcelist=$PWD/sources.list -o Dir::Etc::sourceparts=/dev/null"
    apt="$apt -o Dir::State::lists=$PWD/lists -o Dir::Cache=$PWD -o APT::Sandbox::User=root"
    $apt --error-on=any update
    $apt source --only-source "$@" >/dev/null
}
