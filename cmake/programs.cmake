# Builds a program, with an optional alias for OpenViking's users.  All sources but main.c form the library `parts`,
# which tests link, too.
function(program name alias parts)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS cli/${name}/*.c)
  list(FILTER sources EXCLUDE REGEX /main\\.c$)
  add_library(${parts} STATIC ${sources})
  target_link_libraries(${parts} PUBLIC ${ARGN})
  add_executable(${name} cli/${name}/main.c)
  target_link_libraries(${name} PRIVATE ${parts})
  if(alias)
    add_custom_command(TARGET ${name} POST_BUILD
      COMMAND ${CMAKE_COMMAND} -E create_symlink ${name} ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/${alias})
  endif()
endfunction()

program(knarrd openviking-server knarr_server knarr_actors knarr_client PkgConfig::POPT)
set_source_files_properties(cli/knarrd/recover/settings.c PROPERTIES
                            OBJECT_DEPENDS ${CMAKE_SOURCE_DIR}/packaging/ov.conf) # base/system/embed.h
program(knarr-worker "" knarr_worker knarr_actors PkgConfig::POPT)
program(knarr openviking knarr_commands knarr_client knarr_conf PkgConfig::POPT)
target_sources(knarr_server PRIVATE cli/knarr/output/json.c cli/knarr/output/restored.c
               cli/knarr/output/progress.c cli/knarr/output/text.c) # of `doctor`, `restore`
target_sources(knarr_server PRIVATE cli/knarr/local.c) # of `restore --to`
target_sources(knarr_server PRIVATE cli/knarr-worker/join.c) # of `cluster join`
add_library(knarr_cli INTERFACE) # for tests/cli
target_link_libraries(knarr_cli INTERFACE knarr_commands knarr_server)

add_executable(knarr-gateway gateway/main.c)
target_link_libraries(knarr-gateway PRIVATE knarr_gateway PkgConfig::POPT)
