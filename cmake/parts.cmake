# Every test belongs to exactly one part of tests/parts.txt.  ./check runs the part "quick", and
# ./check --long runs all parts, or the named parts.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS tests/parts.txt)
file(READ tests/parts.txt table)
string(REGEX MATCHALL "\n[a-z][^ ]*" test_parts "${table}")
list(TRANSFORM test_parts STRIP)

# ./check makes this virtual environment.  It comes first in each test's PATH, for the scripts that begin with `env python3`.
set(venv_programs ${CMAKE_SOURCE_DIR}/build/venv/bin)
set(python ${venv_programs}/python3)

# These tests take some ten seconds.  They begin before the short stories, so no test runs alone at the end.
set(early_tests "^form/(install|clang_format|lint_clang-tidy|planted_findings)$|/(group|local_states|session|staging)_test$|/local_disks_test_")

# Gives the test its labels (KIND, "quick" or "long", "part:PART") and its timeout.  A build with
# sanitizers has a part of its own for all tests, and ASan has two more for its simulations.
function(test_in_part test kind part)
  if(test MATCHES "^asan/sim/known_seeds")
    set(part asan_seeds)
  elseif(test MATCHES "^asan/sim/")
    set(part asan_sim)
  elseif(KNARR_TEST_PART)
    set(part ${KNARR_TEST_PART})
  endif()
  if(NOT part IN_LIST test_parts)
    list(JOIN test_parts ", " names)
    message(SEND_ERROR "The test ${test} names the part '${part}'. tests/parts.txt has: ${names}.")
  endif()
  set(tier long)
  set(seconds 2400)
  if(part STREQUAL "quick")
    set(tier quick)
    set(seconds 900)
  endif()
  set_property(TEST ${test} APPEND PROPERTY LABELS ${kind} ${tier} part:${part})
  set_tests_properties(${test} PROPERTIES TIMEOUT ${seconds}
                       ENVIRONMENT_MODIFICATION PATH=path_list_prepend:${venv_programs})
  if(test MATCHES "${early_tests}")
    set_tests_properties(${test} PROPERTIES COST 150)
  endif()
endfunction()

# Lets the sweeps of a quick test try only every seventh case (tests/check.h, tests/stories/support/expect.py).
# The part "sweeps" runs the command with all cases.  A build with sanitizers takes no samples.
function(sample_in_quick_tier test kind)
  if(KNARR_TEST_PART)
    return()
  endif()
  set_property(TEST ${test} APPEND PROPERTY ENVIRONMENT KNARR_TEST_SAMPLE=7)
  add_test(NAME ${test}_all_cases COMMAND ${ARGN})
  test_in_part(${test}_all_cases ${kind} sweeps)
endfunction()

# Refuses a test that ./check --long would run never, or twice.
function(check_parts)
  get_directory_property(tests TESTS)
  foreach(test ${tests})
    get_test_property(${test} LABELS labels)
    list(FILTER labels INCLUDE REGEX "^part:")
    list(LENGTH labels count)
    if(NOT count EQUAL 1)
      message(SEND_ERROR "The test ${test} is in ${count} parts. Call test_in_part() once for each test.")
    endif()
  endforeach()
endfunction()
cmake_language(DEFER CALL check_parts)
