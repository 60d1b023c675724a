# Two documents are printed from tables: transport/messages.def and base/health/codes.def.
# The target `docs` prints both.
add_executable(protocol docs/generators/protocol.c)
add_executable(problems docs/generators/problems.c)
target_link_libraries(problems PRIVATE knarr_base)
set_target_properties(protocol problems PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/docs)
add_custom_target(docs
  COMMAND protocol docs/generators/protocol-intro.md > docs/reference/protocol.md
  COMMAND problems > docs/reference/problems.md
  WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
  COMMENT "Printing docs/reference/protocol.md and docs/reference/problems.md" VERBATIM)
