#!/bin/sh
# Without apt, ./quickstart names all missing tools, and then all missing libraries.  An old compiler and a
# 32-bit compiler are refused.  Nothing is built here: quickstart_story.py builds without apt.
set -eu
compiler=$1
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
fails_with "no apt" "GCC 16 or Clang 22" "CMake 4.4" "ninja or make" pkg-config "CZMQ 4.2" msgpack-c uthash

# cc is the compiler of this build, but claims to be one version too old.
offer as ld ar cmake ninja pkg-config
printf '#!/bin/sh\nexec "%s" -w -include "%s/old.h" "$@"\n' "$compiler" "$work" >bin/cc
chmod +x bin/cc
cat >old.h <<'OLD'
#ifdef __clang__
#define __clang_major__ 21
#else
#define __GNUC__ 15
#endif
OLD
fails_with "GCC 16 or Clang 22" '!CMake 4.4' '!pkg-config'
if env -i CC=cc PATH="$work/bin" cmake --preset release >log 2>&1; then exit 1; fi
tr -s ' \n' ' ' <log | grep -qE "needs at least GCC 16 or Clang 22, but .*/cc is version (15|21)" || { cat log && exit 1; }

# ./quickstart passes over that compiler, and over the cache that names it.
ln -s "$compiler" bin/clang-22
printf 'Name: x\nDescription: x\nVersion: 1.1.1\n' | tee modules/libcrypto.pc >modules/popt.pc
fails_with "ZeroMQ 4.3" "OpenSSL 3.0 or later (Debian: libssl-dev)" libseccomp '!popt' '!uthash' '!glibc' '!Building'

[ "$(uname -m)" = x86_64 ] || exit 0
if CC=$compiler cmake -G Ninja -B narrow -DCMAKE_C_FLAGS=-m32 -DCMAKE_TRY_COMPILE_TARGET_TYPE=STATIC_LIBRARY >log 2>&1; then exit 1; fi
grep -q "needs a 64-bit system" log || { cat log && exit 1; }
