# tests/fuzz/x_fuzz.c is a libFuzzer program; its corpus is tests/fuzz/corpus/x/.
# With KNARR_FUZZ they search; with KNARR_TESTS any compiler replays the corpus.
set(KNARR_FUZZ_SECONDS 40 CACHE STRING "How long each fuzzer searches when ctest runs it")
set(KNARR_FUZZ_SEED 1 CACHE STRING "Where each fuzzer begins to search")
enable_testing()

function(fuzzer source)
  get_filename_component(name ${source} NAME_WE)
  string(REGEX REPLACE "_fuzz$" "" subject ${name})
  set(corpus ${CMAKE_SOURCE_DIR}/tests/fuzz/corpus/${subject})
  if(KNARR_FUZZ)
    add_executable(${name} ${source})
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    set(found ${CMAKE_BINARY_DIR}/found/${subject})
    file(MAKE_DIRECTORY ${found})
    add_test(NAME fuzz/${subject}
      # The same search each time: a slow machine only gets less far.
      COMMAND ${name} -seed=${KNARR_FUZZ_SEED} -max_total_time=${KNARR_FUZZ_SECONDS} -timeout=60
              -malloc_limit_mb=1024 -rss_limit_mb=4096 -print_final_stats=1 ${found} ${corpus})
    math(EXPR patience "4 * ${KNARR_FUZZ_SECONDS} + 300")
    set_tests_properties(fuzz/${subject} PROPERTIES TIMEOUT ${patience} LABELS fuzz)
  else()
    add_executable(${name} ${source} ${CMAKE_SOURCE_DIR}/tests/fuzz/replay.c)
    add_test(NAME ${KNARR_TEST_PREFIX}fuzz/${subject}_corpus COMMAND ${name} ${corpus})
    test_in_tier(${KNARR_TEST_PREFIX}fuzz/${subject}_corpus unit quick)
  endif()
  target_link_libraries(${name} PRIVATE knarr_gateway knarr_actors knarr_client)
endfunction()

add_custom_target(fuzzers)
file(GLOB sources CONFIGURE_DEPENDS tests/fuzz/*_fuzz.c)
foreach(source ${sources})
  fuzzer(${source})
  get_filename_component(name ${source} NAME_WE)
  add_dependencies(fuzzers ${name})
endforeach()
