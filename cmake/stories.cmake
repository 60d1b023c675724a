# Whole-program tests: tests/stories/.  A story names its tier: quick or long (cmake/tests.cmake).
# The size of a test is an option of its program, so a longer run needs no other build:
#
#     tests/stories/crash_sweep build/dev/bin --kills 10000 --seed 7
add_executable(workload tests/stories/workload/main.c tests/stories/workload/plan.c
               tests/stories/workload/diary.c tests/stories/workload/asides.c
               tests/stories/workload/glance.c)
target_link_libraries(workload PRIVATE knarr_client knarr_history)
add_executable(redo_place tests/stories/redo/main.c)
target_link_libraries(redo_place PRIVATE knarr_actors)
file(GLOB sources CONFIGURE_DEPENDS tests/services/links/*.c) # for tests/services/regions.py
add_executable(links ${sources})
target_link_libraries(links PRIVATE knarr_base m)

if(NOT TARGET knarrd OR NOT TARGET knarr)
  return()
endif()

# knarrd, and beside it a thread that sees what is in memory.
get_target_property(sources knarrd SOURCES)
add_executable(knarrd_watched ${sources} tests/stories/watch/watch.c)
target_link_libraries(knarrd_watched PRIVATE knarr_actors knarr_history PkgConfig::POPT)

set(stories ${CMAKE_SOURCE_DIR}/tests/stories)
set(programs ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})

# story(NAME TIER [PROGRAM ARGUMENTS...]): tests/stories/NAME_story.py, if no program is given.
# No story judges by time what is not promised by time, so any may run beside another.
function(story name tier)
  set(test ${KNARR_TEST_PREFIX}stories/${name})
  set(command ${ARGN})
  if(NOT command) # Debian's interpreter, which has python3-zmq and python3-msgpack
    set(command /usr/bin/python3 ${stories}/${name}_story.py ${programs})
  endif()
  add_test(NAME ${test} COMMAND ${command})
  test_in_tier(${test} story ${tier})
  set_tests_properties(${test} PROPERTIES SKIP_RETURN_CODE 77 COST 100) # before the unit tests
endfunction()

# A story that keeps two processors busy by itself.
function(busy_story name tier)
  story(${name} ${tier} ${ARGN})
  set_tests_properties(${KNARR_TEST_PREFIX}stories/${name} PROPERTIES PROCESSORS 2)
endfunction()

story(commands quick)
story(manners quick)
busy_story(soak long ${stories}/soak ${programs} --seconds 40)
if(NOT KNARR_STORIES)
  return() # the others would say nothing more in a build with sanitizers
endif()

story(start quick)
story(places quick)
story(replica quick)
story(outage quick)
story(redirect quick)
story(read quick)
story(reload quick)
story(http quick)
story(http_users quick)
story(http_hostile quick)
story(webdav quick)
story(ovpack quick)
story(http_clients long)
story(monitoring quick)
story(webdav_clients long)
story(init quick)
story(doctor quick)
story(import quick)
story(verify quick)
story(repair quick)
story(limits quick)
story(restore quick)
story(versions long)
story(encryption quick)
story(page long)
story(completion long)
story(documents long)
story(hung long)
story(remote long)
story(policy long)
story(redirect_map long)
story(content long)
story(interchange long)
story(export quick)
story(python quick)
story(disk long)
story(file_system long)
story(clock long)
story(pause long)
story(arrange long)
story(vault long)
story(s3 long)
story(s3_primary long)
story(s3_answers long)
story(init_s3 long)
story(versions_s3 long)
story(curve long)
story(invite long)
story(kubernetes long)
story(model long)
story(hostile long)
story(regions long /usr/bin/python3 ${CMAKE_SOURCE_DIR}/tests/services/regions_test.py ${programs})
busy_story(many long)
# The package in a machine of its own.  cpack writes into the build, as form/install does.
story(service long /usr/bin/python3 ${CMAKE_SOURCE_DIR}/tests/install/service_story.py ${CMAKE_BINARY_DIR})
set_tests_properties(${KNARR_TEST_PREFIX}stories/service PROPERTIES RESOURCE_LOCK package)

set(sweep ${stories}/crash_sweep ${programs} --jobs 4)
busy_story(crash_sweep quick ${sweep} --kills 150)
busy_story(crash_sweep_more long ${sweep} --kills 600 --seed 2)
busy_story(call_sweep long ${sweep} --kills 300 --modes calls)
busy_story(crash_sweep_ceph long ${sweep} --kills 100 --store ceph)
busy_story(crash_sweep_swift long ${sweep} --kills 100 --store swift)
busy_story(powercut long ${stories}/powercut ${programs} --cuts 300)
busy_story(each_sync_matters long ${stories}/each_sync_matters ${programs})
busy_story(uml_cuts long ${stories}/uml_cuts ${programs} --cuts 5)
busy_story(mutants long ${CMAKE_SOURCE_DIR}/tests/mutants/run ${CMAKE_BINARY_DIR})
