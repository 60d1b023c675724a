# Two documents are printed from tables: transport/messages.def and base/health/codes.def.
# The target `docs` prints both.
add_executable(protocol docs/protocol.c)
add_executable(problems docs/problems.c)
target_link_libraries(problems PRIVATE knarr_base)
set_target_properties(protocol problems PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/docs)
add_custom_target(docs
  COMMAND protocol docs/protocol-intro.md > docs/PROTOCOL.md
  COMMAND problems > docs/operations/problems.md
  WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
  COMMENT "Printing docs/PROTOCOL.md and docs/operations/problems.md" VERBATIM)
