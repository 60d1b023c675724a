# The programs that generate the load of the benchmarks.
option(KNARR_BENCH "Build the benchmarks" OFF)
if(NOT KNARR_BENCH)
  return()
endif()

function(bench name)
  cmake_parse_arguments(BENCH "" "" "SOURCES;LIBRARIES" ${ARGN})
  add_executable(bench_${name} ${BENCH_SOURCES})
  target_link_libraries(bench_${name} PRIVATE ${BENCH_LIBRARIES})
  set_target_properties(bench_${name} PROPERTIES
    OUTPUT_NAME ${name} RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
endfunction()

set(measuring bench/measure.c bench/options.c)
bench(load SOURCES bench/load.c ${measuring} LIBRARIES knarr_client)
bench(bucket SOURCES bench/bucket.c ${measuring} LIBRARIES knarr_backends)
file(GLOB sources CONFIGURE_DEPENDS tests/services/links/*.c)
bench(links SOURCES ${sources} LIBRARIES knarr_base m)
bench(peers_load SOURCES bench/peers/load.c bench/peers/requests.c bench/measure.c
      LIBRARIES PkgConfig::CRYPTO)
