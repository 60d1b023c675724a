#!/bin/sh
# What cmake --install puts in place is whole: programs under both names, man
# pages, unit, and a library that a stranger's program finds by pkg-config.  The
# same is in the .deb, which says what else it needs.
set -eu
build=$1
compiler=$2
place=$(mktemp -d)
trap 'rm -rf "$place"' EXIT

cmake --install "$build" --prefix "$place" >"$place/log"
"$place/bin/knarr" --version
"$place/bin/openviking" --version
"$place/bin/knarrd" --version
"$place/bin/knarr-worker" --version
"$place/bin/knarr-gateway" --version
"$place/bin/openviking-server" --version
[ -s "$place/lib/systemd/system/knarr.service" ]
grep -q "^ExecStart=$place/bin/knarrd " "$place/lib/systemd/system/knarr.service"
for page in man1/knarr.1 man1/knarr-gateway.1 man5/ov.conf.5 man8/knarrd.8 man8/knarr-worker.8; do
    [ -s "$place/share/man/$page" ]
done
for script in bash-completion/completions/knarr zsh/site-functions/_knarr fish/vendor_completions.d/knarr.fish; do
    [ -s "$place/share/$script" ]
done
for text in README.md LICENSE minimal.conf docs/README.md docs/users/restore.md docs/reference/http.md \
    docs/reference/protocol.md docs/reference/monitoring/knarr.rules.yml; do
    [ -s "$place/share/doc/knarr/$text" ]
done

cat >"$place/stranger.c" <<'C'
#include <knarr.h>
#include <stdio.h>

int
main(void)
{
    struct knarr_result result = { 0 };
    struct knarr_identity identity = { .timeout_ms = 200 };
    struct knarr *knarr = knarr_open("ipc:///nonexistent/knarr.sock", &identity, &result);
    printf("%s\n", result.reason);
    knarr_close(&knarr);
    return result.outcome == KNARR_DONE;
}
C
libraries=$(dirname "$(find "$place" -name libknarr.so)")
flags=$(PKG_CONFIG_PATH="$libraries/pkgconfig" pkg-config --cflags --libs knarr)
"$compiler" -o "$place/stranger" "$place/stranger.c" $flags
LD_LIBRARY_PATH="$libraries" "$place/stranger"

# quickstart installs the tools for the package's dependencies, and cpack stops without these tools.
sources=$(dirname "$0")/../..
grep -q '^packages_install .*\$packages_deb' "$sources/quickstart"
env PATH=/nowhere "$(command -v cmake)" -P "$sources/packaging/finish.cmake" 2>&1 | grep -q dpkg-shlibdeps

(cd "$build" && cpack -G DEB -B "$place/deb") >"$place/log"
package=$(echo "$place"/deb/knarr_*.deb)
dpkg-deb --field "$package" Depends | grep -q libczmq4
dpkg-deb --ctrl-tarfile "$package" | tar -t | grep -q postinst
dpkg-deb --extract "$package" "$place/root"
for file in bin/knarr bin/knarrd bin/knarr-worker bin/knarr-gateway lib/systemd/system/knarr-worker@.service bin/openviking bin/openviking-server lib/systemd/system/knarr.service \
    lib/sysusers.d/knarr.conf lib/pkgconfig/knarr.pc share/man/man8/knarrd.8.gz \
    share/doc/knarr/examples/python_client.py share/doc/knarr/examples/kubernetes/server.yaml; do
    [ -s "$place/root/usr/$file" ]
done
[ -s "$place/root/usr/share/zsh/vendor-completions/_knarr" ]
grep -q '^ExecStart=/usr/bin/knarrd ' "$place/root/usr/lib/systemd/system/knarr.service"
LD_LIBRARY_PATH="$place/root/usr/lib" "$place/root/usr/bin/openviking" --version
PYTHONPATH="$place/root/usr/lib/python3/dist-packages" /usr/bin/python3 -c '
import fsspec
assert fsspec.get_filesystem_class("viking").__module__ == "knarr.filesystem"'
