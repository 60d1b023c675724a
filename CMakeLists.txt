cmake_minimum_required(VERSION 4.4)
project(knarr VERSION 1.2.0 LANGUAGES C
        DESCRIPTION "Multi-write storage: one primary, any number of named backups")

if(NOT (CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_GREATER_EQUAL 16) AND
   NOT (CMAKE_C_COMPILER_ID STREQUAL "Clang" AND CMAKE_C_COMPILER_VERSION VERSION_GREATER_EQUAL 22))
  message(FATAL_ERROR "knarr needs at least GCC 16 or Clang 22, but ${CMAKE_C_COMPILER} is version ${CMAKE_C_COMPILER_VERSION}: "
                      "remove ${CMAKE_BINARY_DIR}, and choose another compiler, for example with CC=clang-22.")
endif()

# Sizes of files, offsets and times must have 64 bits, also in size_t and long.
if(NOT CMAKE_SIZEOF_VOID_P EQUAL 8)
  message(FATAL_ERROR "knarr needs a 64-bit system, and ${CMAKE_C_COMPILER} makes 32-bit programs. "
                      "Use a 64-bit Linux and its compiler. A Raspberry Pi 3 or later can run a 64-bit system.")
endif()

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "" FORCE)
endif()
# Without -DNDEBUG: an assertion that fails is better than a promise that breaks.
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g -fstack-protector-strong -D_FORTIFY_SOURCE=2")
add_link_options(-Wl,-z,relro,-z,now)

option(KNARR_TESTS "Build the tests and the fault points" ON)
option(KNARR_FUZZ "Build the fuzzers (clang)" OFF)
# Only the preset `dev` sets this option: a newer compiler's warning must not stop a user's build.
option(KNARR_WERROR "Treat warnings as errors" OFF)
option(KNARR_STATIC "Link the programs statically; see packaging/release" OFF)
set(KNARR_SANITIZE "" CACHE STRING "address,undefined | thread | empty")

add_compile_definitions(_GNU_SOURCE KNARR_VERSION="${PROJECT_VERSION}")
add_compile_options(-Wall -Wextra -Wpedantic -Wshadow -Wconversion -fno-omit-frame-pointer)
include_directories(${CMAKE_SOURCE_DIR})
if(KNARR_TESTS)
  add_compile_definitions(KNARR_FAULT_POINTS)
  add_compile_options($<$<CONFIG:RelWithDebInfo>:-g1>) # the same code, but quicker to compile and link
endif()
if(KNARR_WERROR)
  add_compile_options(-Werror)
endif()
if(KNARR_SANITIZE)
  add_compile_options(-fsanitize=${KNARR_SANITIZE} -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${KNARR_SANITIZE})
endif()
if(KNARR_SANITIZE MATCHES address AND CMAKE_C_COMPILER_ID STREQUAL "GNU")
  add_compile_options(--param=asan-instrumentation-with-call-threshold=0) # calls instead of inline checks
endif()
if(KNARR_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()

# CMake puts pkg-config's "-isystem" into other places when the answer comes from the cache, and the
# changed commands would compile everything again.  So always ask for the libraries that have this option.
unset(ZMQ_FOUND CACHE)
unset(CZMQ_FOUND CACHE)

if(KNARR_STATIC)
  include(cmake/static.cmake)
endif()

include(cmake/libraries.cmake)

# One library per layer; an include that points up or sideways does not link.
function(layer name)
  file(GLOB_RECURSE sources RELATIVE ${CMAKE_SOURCE_DIR} CONFIGURE_DEPENDS ${name}/*.c)
  list(FILTER sources EXCLUDE REGEX "/main\\.c$|^client/(mirror|restore|tree)/")
  if(NOT sources)
    return()
  endif()
  add_library(knarr_${name} STATIC ${sources})
  target_link_libraries(knarr_${name} PUBLIC ${ARGN})
endfunction()

layer(base PkgConfig::XXHASH PkgConfig::CRYPTO PkgConfig::EXPAT PkgConfig::INIH PkgConfig::URIPARSER)
layer(conf knarr_base PkgConfig::JANSSON PkgConfig::CZMQ PkgConfig::ZMQ)
layer(transport knarr_base PkgConfig::ZMQ ${MSGPACK_LIBRARY})
layer(backends knarr_base PkgConfig::CURL PkgConfig::JANSSON)
layer(actors knarr_transport knarr_backends knarr_conf knarr_base
      PkgConfig::CZMQ PkgConfig::SQLITE PkgConfig::PCRE2 PkgConfig::XXHASH PkgConfig::JANSSON)
layer(client knarr_transport knarr_base)
# Not in libknarr or the gateway: only the command line copies local files.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS client/mirror/*.c client/restore/*.c client/tree/*.c)
add_library(knarr_mirror STATIC ${sources})
target_link_libraries(knarr_mirror PUBLIC knarr_client knarr_conf)
layer(gateway knarr_client knarr_conf knarr_base PkgConfig::MICROHTTPD PkgConfig::JANSSON
      PkgConfig::EXPAT PkgConfig::ZIP PkgConfig::ZLIB PkgConfig::ARGON2 PkgConfig::SECCOMP
      PkgConfig::CRYPTO PkgConfig::CURL)

include(cmake/programs.cmake)
include(cmake/install.cmake)
if(KNARR_STATIC)
  return()
endif()
include(cmake/docs.cmake)
include(cmake/bench.cmake)
if(KNARR_TESTS OR KNARR_FUZZ)
  enable_testing()
  include(cmake/parts.cmake)
endif()
if(KNARR_TESTS)
  include(cmake/tests.cmake)
endif()
if(KNARR_FUZZ)
  include(cmake/fuzzers.cmake)
endif()
