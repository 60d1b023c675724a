# knarr-sim: the whole server in simulated worlds (tests/sim/, docs/SIMULATION.md).
file(GLOB_RECURSE sources CONFIGURE_DEPENDS tests/sim/*.c)
file(GLOB_RECURSE server CONFIGURE_DEPENDS cli/knarrd/*.c)
# Its main() is ours, and so are the thread and the processes that it starts.
list(FILTER server EXCLUDE REGEX "/(main|patience|child)\\.c$")
add_executable(knarr-sim ${sources} ${server} tests/stories/workload/plan.c)
target_link_libraries(knarr-sim PRIVATE knarr_history knarr_actors PkgConfig::POPT)
target_link_options(knarr-sim PRIVATE -Wl,--wrap=conf_load,--wrap=link_resumes) # tests/sim/bucket/parts.c
target_link_options(knarr-sim PRIVATE -Wl,--wrap=remote_reach) # tests/sim/command.c
target_sources(knarr-sim PRIVATE ${printing})

function(simulation name tier)
  set(test ${KNARR_TEST_PREFIX}sim/${name})
  add_test(NAME ${test} COMMAND ${ARGN})
  test_in_tier(${test} sim ${tier})
  set_tests_properties(${test} PROPERTIES COST 1000) # begins first
endfunction()

set(tests ${CMAKE_SOURCE_DIR}/tests/sim)
# A build with sanitizers gives the worlds of the plain one, where that is there.
set(plain ${CMAKE_SOURCE_DIR}/build/dev/bin/knarr-sim)
if(NOT KNARR_TEST_PREFIX OR NOT EXISTS ${plain})
  set(plain)
endif()
simulation(same_again quick ${tests}/same_again.sh $<TARGET_FILE:knarr-sim> ${plain})
if(KNARR_SANITIZE MATCHES thread)
  return() # a world has one
endif()
simulation(logs long knarr-sim --scenario logs --seeds 150 --from 1)
simulation(known_seeds long knarr-sim --file ${tests}/seeds.txt)
if(KNARR_SANITIZE)
  simulation(new_seeds long ${tests}/new_seeds.sh $<TARGET_FILE:knarr-sim> 0 60)
else()
  simulation(new_seeds quick ${tests}/new_seeds.sh $<TARGET_FILE:knarr-sim> 0 1000)
  simulation(more_new_seeds long ${tests}/new_seeds.sh $<TARGET_FILE:knarr-sim> 500000 2000)
endif()
