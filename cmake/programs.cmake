# The programs, and the names OpenViking's users know them by, if they do.
function(program name alias)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS cli/${name}/*.c)
  if(NOT sources)
    return()
  endif()
  add_executable(${name} ${sources})
  target_link_libraries(${name} PRIVATE ${ARGN})
  if(alias)
    add_custom_command(TARGET ${name} POST_BUILD
      COMMAND ${CMAKE_COMMAND} -E create_symlink ${name} ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/${alias})
  endif()
endfunction()

program(knarrd openviking-server knarr_actors PkgConfig::POPT)
program(knarr-worker "" knarr_actors PkgConfig::POPT)
set(printing cli/knarr/output/extras.c cli/knarr/output/json.c
    cli/knarr/output/progress.c cli/knarr/output/text.c) # of `doctor`, `restore` and `prune`
target_sources(knarrd PRIVATE ${printing})
program(knarr openviking knarr_client knarr_conf PkgConfig::POPT)

add_executable(knarr-gateway gateway/main.c)
target_link_libraries(knarr-gateway PRIVATE knarr_gateway PkgConfig::POPT)
