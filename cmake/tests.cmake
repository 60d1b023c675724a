# The unit tests, and then all other tests.  Each test names its part: cmake/parts.cmake.
set(KNARR_TEST_PREFIX "" CACHE STRING "The prefix of every test's name, which names the build")
set(KNARR_TEST_NAMES "_test$" CACHE STRING "Only those unit tests whose names match this")
set(KNARR_TEST_PART "" CACHE STRING "The part of all tests of this build, in place of their own")
option(KNARR_STORIES "Also the tests that run whole programs, beside the soak and the commands" ON)

# Some 200 test programs follow, and gold links them in half the time.  The product keeps the default linker.
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=gold KNARR_HAS_GOLD)
if(KNARR_HAS_GOLD AND NOT KNARR_SANITIZE)
  add_link_options(-fuse-ld=gold)
endif()

# These tests read files of the source tree, and a compiler cache may shorten __FILE__.
set_source_files_properties(tests/conf/support/parsed.c tests/transport/message_test.c
  tests/gateway/s3/s3_request_test.c
  PROPERTIES COMPILE_DEFINITIONS TESTS_DIRECTORY="${CMAKE_SOURCE_DIR}/tests")

if(KNARR_SANITIZE MATCHES thread)
  target_sources(knarrd PRIVATE tests/tsan_suppressions.c)
  target_sources(knarr-worker PRIVATE tests/tsan_suppressions.c)
endif()

add_custom_target(unit_tests)

# Each x_test.c below tests/<layer>/ is one program and one ctest entry, linked with its layer.
foreach(layer base conf transport backends actors client gateway cli)
  file(GLOB_RECURSE tests CONFIGURE_DEPENDS tests/${layer}/*_test.c)
  file(GLOB helpers CONFIGURE_DEPENDS tests/${layer}/support/*.c)
  set(beneath knarr_${layer})
  if(layer STREQUAL "cli")
    list(APPEND beneath knarr_actors)
  endif()
  if(helpers)
    add_library(${layer}_support STATIC ${helpers})
    target_link_libraries(${layer}_support PUBLIC knarr_${layer})
    if(layer STREQUAL "backends")
      target_link_libraries(backends_support PUBLIC base_support) # the simulated disk
    endif()
    set(beneath ${layer}_support)
  endif()
  foreach(source ${tests})
    get_filename_component(name ${source} NAME_WE)
    if(NOT name MATCHES "${KNARR_TEST_NAMES}")
      continue()
    endif()
    set(target ${layer}_${name})
    add_executable(${target} ${source})
    target_compile_options(${target} PRIVATE -O0 -U_FORTIFY_SOURCE) # optimizing takes longer than the test
    add_dependencies(unit_tests ${target})
    if(name STREQUAL "http_test") # first, because the helpers replace the HTTP client
      target_link_libraries(${target} PRIVATE knarr_backends)
    endif()
    if(source MATCHES "/tests/client/(mirror|restore|tree)/")
      target_link_libraries(${target} PRIVATE knarr_mirror)
    endif()
    target_link_libraries(${target} PRIVATE ${beneath})
    set(test ${KNARR_TEST_PREFIX}${layer}/${name})
    if(name STREQUAL "s3_test") # against two real services
      foreach(service ceph swift)
        add_test(NAME ${test}_${service}
                 COMMAND ${CMAKE_SOURCE_DIR}/tests/services/with ${service} $<TARGET_FILE:${target}>)
        set_tests_properties(${test}_${service} PROPERTIES COST 1000) # begins first
        if(NOT KNARR_TEST_PREFIX) # in the long tier sanitizers see the whole random sequence
          set_tests_properties(${test}_${service} PROPERTIES ENVIRONMENT KNARR_TEST_STEPS=15)
        endif()
      endforeach()
      test_in_part(${test}_ceph unit quick)
      test_in_part(${test}_swift unit buckets) # takes minutes
      set(habits opaque_etags own_multipart_etags unpacks object_lock limits_versions google
                 wants_header no_part_copy unknown_400) # of tests/services/hosted.py
      list(JOIN habits + all)
      add_test(NAME ${test}_hosted
               COMMAND ${CMAKE_SOURCE_DIR}/tests/services/with hosted+${all} $<TARGET_FILE:${target}>)
      test_in_part(${test}_hosted unit quick)
      foreach(habit ${habits})
        add_test(NAME ${test}_${habit}
                 COMMAND ${CMAKE_SOURCE_DIR}/tests/services/with hosted+${habit} $<TARGET_FILE:${target}>)
        test_in_part(${test}_${habit} unit buckets)
      endforeach()
      continue()
    endif()
    if(name STREQUAL "local_disks_test") # on file systems with less metadata
      foreach(file_system exfat ntfs)
        add_test(NAME ${test}_${file_system} COMMAND ${CMAKE_SOURCE_DIR}/tests/services/disk
                 ${file_system} run $<TARGET_FILE:${target}>)
        test_in_part(${test}_${file_system} unit quick)
        set_tests_properties(${test}_${file_system} PROPERTIES SKIP_RETURN_CODE 77)
      endforeach()
      continue()
    endif()
    add_test(NAME ${test} COMMAND ${target})
    test_in_part(${test} unit quick)
    if(target MATCHES "^(base_wal_(damage|power|states)|backends_local_states|conf_hostile)_test$")
      sample_in_quick_tier(${test} unit ${target})
    endif()
  endforeach()
endforeach()

include(cmake/history.cmake)
include(cmake/fuzzers.cmake)
include(cmake/stories.cmake)
include(cmake/sim.cmake)
include(cmake/rig.cmake)
if(KNARR_STORIES)
  include(cmake/form.cmake)
endif()
