# Two documents and the synopsis of knarr(1) are printed from tables: transport/messages.def,
# base/health/codes.def and cli/table.c.  The target `docs` prints them all.
add_executable(protocol docs/generators/protocol.c)
add_executable(problems docs/generators/problems.c)
target_link_libraries(problems PRIVATE knarr_base)
add_executable(synopsis docs/generators/synopsis.c cli/table.c actors/policy/rules.c actors/policy/shared_disk.c)
target_link_libraries(synopsis PRIVATE knarr_cli)
set_target_properties(protocol problems synopsis PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/docs)
add_custom_target(docs
  COMMAND protocol docs/generators/protocol-intro.md > docs/reference/protocol.md
  COMMAND problems > docs/reference/problems.md
  COMMAND synopsis docs/man/knarr.1 > ${CMAKE_BINARY_DIR}/docs/knarr.1
  COMMAND ${CMAKE_COMMAND} -E copy ${CMAKE_BINARY_DIR}/docs/knarr.1 docs/man/knarr.1
  WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
  COMMENT "Printing protocol.md, problems.md and the synopsis of knarr(1)" VERBATIM)
