#!/bin/sh
# Without apt, ./quickstart names all missing tools, and then all missing libraries.  A 32-bit compiler is refused.
# Nothing is built here: quickstart_story.py builds without apt.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/bin" "$work/modules"
cp -R quickstart cmake CMakeLists.txt CMakePresets.json "$work"
cd "$work"

offer()
{
    for program in "$@"; do ln -s "$(command -v "$program")" bin/; done
}

# fails_with TEXT...: ./quickstart fails and prints each text, but no text with a "!" in front.
fails_with()
{
    if env -i PATH="$work/bin" PKG_CONFIG_LIBDIR="$work/modules" ./quickstart >log 2>&1; then exit 1; fi
    for text in "$@"; do
        case $text in
            !*) ! grep -qF -- "${text#!}" log ;;
            *) grep -qF -- "$text" log ;;
        esac || { cat log && echo "expected: $text" && exit 1; }
    done
}

offer dirname grep sed rm uname sh
fails_with "no apt" "gcc or clang" "CMake 3.25" "ninja or make" pkg-config "CZMQ 4.2" msgpack-c uthash

offer cc as ld ar cmake ninja pkg-config
printf 'Name: x\nDescription: x\nVersion: 1.1.1\n' | tee modules/libcrypto.pc >modules/popt.pc
fails_with "ZeroMQ 4.3" "OpenSSL 3.0 or later (Debian: libssl-dev)" libseccomp '!popt' '!uthash' '!glibc' '!Building'

[ "$(uname -m)" = x86_64 ] || exit 0
if cmake -G Ninja -B narrow -DCMAKE_C_FLAGS=-m32 -DCMAKE_TRY_COMPILE_TARGET_TYPE=STATIC_LIBRARY >log 2>&1; then exit 1; fi
grep -q "needs a 64-bit system" log || { cat log && exit 1; }
