# Finds the libraries.  One message names all missing libraries.
#
# For libraries outside the system's directories, set CMAKE_PREFIX_PATH or PKG_CONFIG_PATH.  Without CMake,
# ./quickstart prints the quoted names of this file.
find_package(PkgConfig REQUIRED)
include(CheckSymbolExists)
set(missing "")

macro(require is_found name debian_package)
  if(NOT ${is_found})
    string(APPEND missing "  ${name} (Debian: ${debian_package})\n")
  endif()
endmacro()

# A library with a file for pkg-config becomes the target PkgConfig::PREFIX.
macro(library prefix name module debian_package)
  pkg_check_modules(${prefix} QUIET IMPORTED_TARGET ${module})
  require(${prefix}_FOUND "${name}" ${debian_package})
endmacro()

macro(header prefix name file debian_package)
  find_path(${prefix}_DIRECTORY ${file} HINTS ${${prefix}_INCLUDEDIR})
  require(${prefix}_DIRECTORY "${name}" ${debian_package})
  if(${prefix}_DIRECTORY)
    include_directories(SYSTEM ${${prefix}_DIRECTORY})
  endif()
endmacro()

# Sets HAS_PREFIX, if a program with the symbol can be linked.  A last argument is the prefix of a library.  A failure is not cached.
function(find_symbol prefix symbol file)
  if(NOT HAS_${prefix})
    unset(HAS_${prefix} CACHE)
  endif()
  set(CMAKE_REQUIRED_INCLUDES ${${ARGN}_INCLUDE_DIRS})
  set(CMAKE_REQUIRED_LIBRARIES ${${ARGN}_LINK_LIBRARIES} m)
  set(CMAKE_REQUIRED_DEFINITIONS -DSQLITE_ENABLE_PREUPDATE_HOOK)
  check_symbol_exists(${symbol} ${file} HAS_${prefix})
endfunction()

macro(symbol prefix name symbol file debian_package)
  find_symbol(${prefix} ${symbol} ${file} ${ARGN})
  require(HAS_${prefix} "${name}" ${debian_package})
endmacro()

symbol(GLIBC "glibc (musl lacks some functions)" __GLIBC__ features.h libc6-dev)
symbol(LINUX "Linux headers 5.13 or later" LANDLOCK_CREATE_RULESET_VERSION linux/landlock.h linux-libc-dev)

library(ZMQ        "ZeroMQ 4.3 or later"           libzmq>=4.3           libzmq3-dev)
library(CZMQ       "CZMQ 4.2 or later"             libczmq>=4.2          libczmq-dev)
library(JANSSON    "Jansson 2.13 or later"         jansson>=2.13         libjansson-dev)
library(CRYPTO     "OpenSSL 3.0 or later"          libcrypto>=3.0        libssl-dev)
library(CURL       "libcurl 7.80 or later"         libcurl>=7.80         libcurl4-openssl-dev)
library(EXPAT      "Expat"                         expat                 libexpat1-dev)
library(INIH       "inih"                          inih                  libinih-dev)
library(URIPARSER  "uriparser 0.9 or later"        liburiparser>=0.9     liburiparser-dev)
library(XXHASH     "xxHash 0.8 or later"           libxxhash>=0.8        libxxhash-dev)
library(PCRE2      "PCRE2"                         libpcre2-8            libpcre2-dev)
library(SQLITE     "SQLite 3.37 or later"          sqlite3>=3.37         libsqlite3-dev)
library(POPT       "popt"                          popt                  libpopt-dev)
library(MICROHTTPD "libmicrohttpd 0.9.73 or later" libmicrohttpd>=0.9.73 libmicrohttpd-dev)
library(ZIP        "libzip"                        libzip                libzip-dev)
library(ZLIB       "zlib"                          zlib                  zlib1g-dev)
library(ARGON2     "libargon2"                     libargon2             libargon2-dev)
library(SECCOMP    "libseccomp 2.5 or later"       libseccomp>=2.5       libseccomp-dev)

# msgpack-c has changed its names, and Debian 13's file for pkg-config is broken.  So pkg-config gives only hints.
pkg_search_module(MSGPACK QUIET msgpack-c msgpack)
find_library(MSGPACK_LIBRARY NAMES msgpack-c msgpackc HINTS ${MSGPACK_LIBDIR})
header(MSGPACK "msgpack-c" msgpack.h libmsgpack-dev)
if(MSGPACK_DIRECTORY)
  require(MSGPACK_LIBRARY "msgpack-c, of which only a header is here" libmsgpack-dev)
endif()
header(UTHASH "uthash" uthash.h uthash-dev)
if(SQLITE_FOUND)
  symbol(HOOK "SQLite, built with SQLITE_ENABLE_PREUPDATE_HOOK" sqlite3_preupdate_hook sqlite3.h libsqlite3-dev SQLITE)
endif()

if(missing)
  message(FATAL_ERROR "These libraries, or their headers, are missing or too old:\n${missing}"
                      "Install them, and try again. If they are in a place of their own, set CMAKE_PREFIX_PATH.")
endif()

# Some builds of xxHash have this header without its functions.
find_symbol(XXH_DISPATCH XXH3_64bits_dispatch xxh_x86dispatch.h XXHASH)
if(HAS_XXH_DISPATCH)
  set_source_files_properties(base/sums/sums.c PROPERTIES COMPILE_DEFINITIONS HAS_XXH_DISPATCH)
endif()
