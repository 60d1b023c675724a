# The commands.  A program takes only the parts that it calls, so knarr needs none of the server's libraries.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS cli/*.c)
list(FILTER sources EXCLUDE REGEX "/(main|table)\\.c$")
add_library(knarr_cli STATIC ${sources})
target_link_libraries(knarr_cli PUBLIC knarr_mirror PkgConfig::POPT)
target_include_directories(knarr_cli PRIVATE $<TARGET_PROPERTY:knarr_actors,INTERFACE_INCLUDE_DIRECTORIES>)

# All commands, with the server's code: see cli/table.h.
add_library(knarr_server INTERFACE)
target_sources(knarr_server INTERFACE ${CMAKE_SOURCE_DIR}/cli/table.c)
target_compile_definitions(knarr_server INTERFACE KNARR_WITH_SERVER)
target_link_libraries(knarr_server INTERFACE knarr_cli knarr_actors)

# Builds a program, with an optional alias for OpenViking's users.
function(program name alias)
  add_executable(${name} cli/${name}/main.c)
  target_link_libraries(${name} PRIVATE ${ARGN})
  if(alias)
    add_custom_command(TARGET ${name} POST_BUILD
      COMMAND ${CMAKE_COMMAND} -E create_symlink ${name} ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/${alias})
  endif()
endfunction()

program(knarrd openviking-server knarr_server)
program(knarr-worker "" knarr_cli knarr_actors)
program(knarr openviking knarr_cli)
# `folder add` applies the rules without a server.
target_sources(knarr PRIVATE cli/table.c actors/policy/rules.c actors/policy/shared_disk.c)

add_executable(knarr-gateway gateway/main.c)
target_link_libraries(knarr-gateway PRIVATE knarr_gateway PkgConfig::POPT)
