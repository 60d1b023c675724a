# knarr-sim: the whole server in simulated worlds (tests/sim/, docs/contributors/simulation.md).
file(GLOB_RECURSE sources CONFIGURE_DEPENDS tests/sim/*.c)
# The simulator defines the threads and processes that the server starts, so the linker leaves
# out timed_place.c and child.c.
add_executable(knarr-sim ${sources} tests/programs/workload/plan.c)
target_link_libraries(knarr-sim PRIVATE knarr_history knarr_server)
target_link_options(knarr-sim PRIVATE -Wl,--wrap=conf_load) # tests/sim/bucket/parts.c
target_link_options(knarr-sim PRIVATE -Wl,--wrap=redirected_check) # tests/sim/checks/releases.c
target_link_options(knarr-sim PRIVATE -Wl,--wrap=manifest_write,--wrap=record_point,--wrap=point_note_offered) # tests/sim/past/ledger.c
target_link_options(knarr-sim PRIVATE -Wl,--wrap=months_find_spare) # tests/sim/past/months.c
target_link_options(knarr-sim PRIVATE -Wl,--wrap=point_note_saved) # tests/sim/checks/points.c
target_link_options(knarr-sim PRIVATE -Wl,--wrap=promotion_begin,--wrap=promotion_end,--wrap=scans_take_report,--wrap=job_change) # tests/sim/promotions/planned.c
target_link_options(knarr-sim PRIVATE # tests/sim/runtime/restart.c
  -Wl,--wrap=sender_is_owner,--wrap=program_beside,--wrap=restart_execute)
target_link_options(knarr-sim PRIVATE -Wl,--wrap=fault_reach) # tests/sim/scene.c
# It defines poll(), which the fortified header declares inline.
set_property(SOURCE tests/sim/runtime/sockets.c PROPERTY COMPILE_OPTIONS -U_FORTIFY_SOURCE)
set_property(SOURCE tests/sim/main.c PROPERTY COMPILE_DEFINITIONS SCENES="${CMAKE_SOURCE_DIR}/tests/sim/scenes")

function(simulation name part)
  set(test ${KNARR_TEST_PREFIX}sim/${name})
  add_test(NAME ${test} COMMAND ${ARGN})
  test_in_part(${test} sim ${part})
  set_tests_properties(${test} PROPERTIES COST 1000) # begins first
endfunction()

set(tests ${CMAKE_SOURCE_DIR}/tests/sim)
# A build with sanitizers must give the same worlds as the plain build, if that build exists.
set(plain ${CMAKE_SOURCE_DIR}/build/dev/bin/knarr-sim)
if(NOT KNARR_TEST_PREFIX OR NOT EXISTS ${plain})
  set(plain)
endif()
simulation(same_again quick ${tests}/same_again.sh 1 $<TARGET_FILE:knarr-sim> ${plain})
simulation(more_same_again sim ${tests}/same_again.sh "11 21 31" $<TARGET_FILE:knarr-sim> ${plain})
if(KNARR_SANITIZE MATCHES thread)
  return() # a world has only one thread
endif()
file(GLOB scenes CONFIGURE_DEPENDS ${tests}/scenes/*.scene)
foreach(file ${scenes})
  get_filename_component(scene ${file} NAME_WE)
  simulation(scenes/${scene} quick knarr-sim --scene ${scene} --orders 3)
endforeach()
simulation(scenes/must_reach_their_points quick knarr-sim --scene wrong/unreached_point)
set_tests_properties(${KNARR_TEST_PREFIX}sim/scenes/must_reach_their_points
  PROPERTIES PASS_REGULAR_EXPRESSION "the point promotion_begun is never reached")

# Runs the first seeds of a scenario.  A world takes several times as long with sanitizers.
function(scenario name seeds)
  if(KNARR_SANITIZE)
    math(EXPR seeds "${seeds} / 5")
  endif()
  simulation(${name} sim knarr-sim --scenario ${name} --seeds ${seeds} --from 1)
endfunction()
scenario(logs 150)
scenario(paths 300)
scenario(groups 150)
scenario(returns 100)
scenario(losses 200)
scenario(promotions 200)
scenario(history 60)
scenario(history-keys 60)
scenario(history-logs 60)
scenario(months 60)
foreach(half 0 1)
  simulation(known_seeds_${half} sim ${tests}/known_seeds.sh $<TARGET_FILE:knarr-sim> ${half})
endforeach()
if(KNARR_SANITIZE)
  simulation(fixed_seeds quick knarr-sim --seeds 20 --from 1)
  simulation(fresh_seeds sim ${tests}/fresh_seeds.sh $<TARGET_FILE:knarr-sim> 60)
else()
  simulation(fixed_seeds quick knarr-sim --seeds 80 --from 1)
  simulation(first_histories quick knarr-sim --scenario history --seeds 10 --from 1)
  simulation(first_months quick knarr-sim --scenario months --seeds 8 --from 1)
  simulation(first_groups quick knarr-sim --scenario groups --seeds 10 --from 1)
  simulation(first_returns quick knarr-sim --scenario returns --seeds 10 --from 1)
  simulation(first_losses quick knarr-sim --scenario losses --seeds 20 --from 1)
  simulation(first_promotions quick knarr-sim --scenario promotions --seeds 15 --from 1)
  simulation(more_fixed_seeds sim knarr-sim --seeds 420 --from 81)
  foreach(batch RANGE 5) # the simulator uses one processor
    simulation(fresh_seeds_${batch} worlds ${tests}/fresh_seeds.sh $<TARGET_FILE:knarr-sim> 500 ${batch})
  endforeach()
endif()
