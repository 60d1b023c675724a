#!/bin/sh
# cmake/static-libraries.sh DIRECTORY - builds six libraries from Debian's sources (about ten minutes).
#
# Debian's own builds need Kerberos, NSS or p11-kit, which have no static form.  knarr uses none of these.
# uriparser comes only as a shared library.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
. "$root/cmake/tools.sh"
mkdir -p "$1/sources"
prefix=$(cd "$1" && pwd)
[ ! -f "$prefix/complete" ] || exit 0
toolchain_prepare
cd "$prefix/sources"
packages_unpack zeromq3 czmq curl libzip uriparser gnutls28
export PKG_CONFIG_PATH="$prefix/lib/pkgconfig" CXXFLAGS="-O2 -fPIC -fstack-protector-strong -D_FORTIFY_SOURCE=2"
export CFLAGS="$CXXFLAGS -std=gnu17" # Debian 12's GnuTLS does not compile as C23, which is GCC 16's default
export CMAKE_POLICY_VERSION_MINIMUM=3.5 # without this, CMake 4 refuses libzmq and czmq
cc=$CC

build()
{
    cmake -G Ninja -B "build-$1" -DCMAKE_BUILD_TYPE=None -DCMAKE_INSTALL_PREFIX="$prefix" -DCMAKE_INSTALL_LIBDIR=lib \
        -DCMAKE_PREFIX_PATH="$prefix" -DBUILD_SHARED_LIBS=OFF -DBUILD_TESTING=OFF -DENABLE_DRAFTS=OFF -S "$@"
    cmake --build "build-$1" --target install -j "$(nproc)"
}

build zeromq3-*/ -DBUILD_SHARED=OFF -DBUILD_TESTS=OFF -DWITH_DOCS=OFF -DENABLE_CPACK=OFF -DWITH_LIBSODIUM=ON -DENABLE_CURVE=ON \
    -DENABLE_WS=OFF -DWITH_LIBBSD=OFF -DENABLE_PRECOMPILED=OFF
build czmq-*/ -DCZMQ_BUILD_SHARED=OFF -DCMAKE_C_STANDARD_LIBRARIES="-lsodium -lstdc++ -lm" \
    $(printf -- '-DCZMQ_WITH_%s=OFF ' UUID SYSTEMD LZ4 LIBCURL NSS LIBMICROHTTPD)
build libzip-*/ $(printf -- '-DENABLE_%s=OFF ' GNUTLS MBEDTLS OPENSSL BZIP2 LZMA ZSTD) $(printf -- '-DBUILD_%s=OFF ' TOOLS REGRESS EXAMPLES DOC)
build uriparser-*/ $(printf -- '-DURIPARSER_BUILD_%s=OFF ' DOCS TESTS TOOLS WCHAR_T)
build curl-*/ -DHTTP_ONLY=ON -DBUILD_CURL_EXE=OFF -DCURL_USE_OPENSSL=ON -DCURL_CA_BUNDLE=none -DCURL_CA_PATH=/etc/ssl/certs \
    -DCURL_CA_FALLBACK=ON \
    $(printf -- '-D%s=OFF ' CURL_USE_LIBPSL CURL_USE_LIBSSH2 USE_LIBIDN2 USE_NGHTTP2 CURL_ZLIB CURL_BROTLI CURL_ZSTD)
sed -i 's/^Libs: .*/Libs: -L${libdir} -lcurl/' "$prefix/lib/pkgconfig/libcurl.pc" # the line names shared libraries

# libsodium has inner functions with the same names as libargon2.
"$($cc -print-prog-name=ld)" -r --whole-archive "$($cc -print-file-name=libargon2.a)" -o argon2.o
"$($cc -print-prog-name=objcopy)" --keep-global-symbol=argon2id_verify argon2.o
ar rcs "$prefix/lib/libargon2.a" argon2.o
printf 'Name: libargon2\nDescription:\nVersion: 0\nLibs: -L%s/lib -largon2\n' "$prefix" >"$prefix/lib/pkgconfig/libargon2.pc"

# Debian's patches change the input of automake.
cd gnutls28-*/
AUTOPOINT=true GTKDOCIZE=true autoreconf -fi
./configure --prefix="$prefix" --host="$($cc -dumpmachine)" --enable-static --with-included-unistring --with-system-priority-file=/etc/gnutls/config \
    $(printf -- '--disable-%s ' shared doc tools tests cxx nls libdane guile) $(printf -- '--without-%s ' p11-kit idn tpm tpm2 zlib brotli zstd)
make -j "$(nproc)" install
touch "$prefix/complete"
