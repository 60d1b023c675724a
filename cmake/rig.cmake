# docker/rig: a server and its backups in containers, in three regions.
add_executable(wan docker/wan.c tests/services/links/link.c)
target_link_libraries(wan PRIVATE knarr_base m)

if(NOT KNARR_STORIES OR KNARR_SANITIZE)
  return() # the rig builds its own images, so one build is enough
endif()
add_test(NAME ${KNARR_TEST_PREFIX}rig COMMAND ${CMAKE_SOURCE_DIR}/docker/rig --quick)
test_in_part(${KNARR_TEST_PREFIX}rig rig rig)
set_tests_properties(${KNARR_TEST_PREFIX}rig PROPERTIES PROCESSORS 2 SKIP_RETURN_CODE 77)
