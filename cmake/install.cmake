# cmake --install, and the .deb that cpack makes of it.
if(NOT TARGET knarrd OR NOT TARGET knarr OR NOT TARGET knarr_client)
  return()
endif()
include(GNUInstallDirs)
set(unit_directory lib/systemd/system)
set(sysusers_directory lib/sysusers.d)

install(TARGETS knarrd knarr knarr-worker knarr-gateway RUNTIME)
install(FILES ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/openviking-server
              ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/openviking
        DESTINATION ${CMAKE_INSTALL_BINDIR})

# Completion.  Debian's zsh looks in vendor-completions below /usr, and in site-functions elsewhere.
install(FILES packaging/completion/knarr.bash RENAME knarr
        DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
install(FILES packaging/completion/knarr.fish DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
install(CODE "
  set(directory site-functions)
  if(CMAKE_INSTALL_PREFIX STREQUAL \"/usr\")
    set(directory vendor-completions)
  endif()
  file(INSTALL \"${CMAKE_SOURCE_DIR}/packaging/completion/_knarr\"
       DESTINATION \"\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_DATADIR}/zsh/\${directory}\")
")

# Installs a template.  The variables are filled in at install time, when the prefix is known.
function(install_filled from directory)
  cmake_path(GET from STEM LAST_ONLY name)
  install(CODE "
    set(PREFIX \"\${CMAKE_INSTALL_PREFIX}\")
    set(BINDIR \"${CMAKE_INSTALL_BINDIR}\")
    set(LIBDIR \"${CMAKE_INSTALL_LIBDIR}\")
    set(INCLUDEDIR \"${CMAKE_INSTALL_INCLUDEDIR}\")
    set(DATADIR \"${CMAKE_INSTALL_DATADIR}\")
    set(VERSION \"${PROJECT_VERSION}\")
    configure_file(\"${CMAKE_SOURCE_DIR}/${from}\" \"${CMAKE_BINARY_DIR}/install/${name}\" @ONLY)
    file(INSTALL \"${CMAKE_BINARY_DIR}/install/${name}\"
         DESTINATION \"\${CMAKE_INSTALL_PREFIX}/${directory}\")
  ")
endfunction()

install_filled(packaging/knarr.service.in ${unit_directory})
install_filled(packaging/knarr-worker@.service.in ${unit_directory})
install_filled(packaging/knarr-folder@.service.in ${unit_directory})
install_filled(packaging/knarr.conf.in ${sysusers_directory})

# The package's postinst and packaging/install copy this file to /etc/openviking. It is not below
# share/doc, which small systems leave out.
install(FILES packaging/ov.conf DESTINATION ${CMAKE_INSTALL_DATADIR}/knarr)

# The builder of a package is its maintainer, as with Debian's own tools.
execute_process(COMMAND sh -c [[
  printf '%s <%s>' "${DEBFULLNAME:-$(git config user.name || id -un)}" "${DEBEMAIL:-$(git config user.email || echo "$(id -un)@$(uname -n)")}"
]] WORKING_DIRECTORY ${CMAKE_SOURCE_DIR} OUTPUT_VARIABLE maintainer ERROR_QUIET)
string(TIMESTAMP today "%a, %d %b %Y 00:00:00 +0000" UTC)
file(WRITE ${CMAKE_BINARY_DIR}/install/changelog
     "knarr (${PROJECT_VERSION}) unstable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- ${maintainer}  ${today}\n")

file(GLOB pages_1 docs/man/*.1)
file(GLOB pages_5 docs/man/*.5)
file(GLOB pages_8 docs/man/*.8)
install(FILES ${pages_1} DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
install(FILES ${pages_5} DESTINATION ${CMAKE_INSTALL_MANDIR}/man5)
install(FILES ${pages_8} DESTINATION ${CMAKE_INSTALL_MANDIR}/man8)
install(FILES README.md LICENSE SECURITY.md CHANGELOG.md docs/examples/minimal.conf packaging/copyright
              ${CMAKE_BINARY_DIR}/install/changelog DESTINATION ${CMAKE_INSTALL_DOCDIR})
# The pages keep their paths, which links and messages use.
install(DIRECTORY docs DESTINATION ${CMAKE_INSTALL_DOCDIR} PATTERN generators EXCLUDE PATTERN man EXCLUDE)
install(DIRECTORY docs/examples DESTINATION ${CMAKE_INSTALL_DOCDIR})

if(KNARR_STATIC)
  return() # the archive has no client libraries
endif()

# libknarr: the client with its lower layers.  Only knarr_* is exported.
add_library(knarr_shared SHARED $<TARGET_OBJECTS:knarr_client>)
target_link_libraries(knarr_shared PRIVATE knarr_transport knarr_base)
target_link_options(knarr_shared PRIVATE LINKER:--as-needed
                    LINKER:--version-script=${CMAKE_SOURCE_DIR}/cmake/libknarr.map)
set_target_properties(knarr_shared PROPERTIES OUTPUT_NAME knarr LINKER_LANGUAGE C
                      VERSION ${PROJECT_VERSION} SOVERSION ${PROJECT_VERSION_MAJOR}
                      LINK_DEPENDS ${CMAKE_SOURCE_DIR}/cmake/libknarr.map)
install(TARGETS knarr_shared LIBRARY)
install(FILES client/knarr.h DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install_filled(packaging/knarr.pc.in ${CMAKE_INSTALL_LIBDIR}/pkgconfig)

# The Python client, with the metadata that pip would write: fsspec finds viking:// there.
set(python_directory lib/python3/dist-packages)
set(python_metadata ${CMAKE_BINARY_DIR}/install/knarr-${PROJECT_VERSION}.dist-info)
file(WRITE ${python_metadata}/METADATA "Metadata-Version: 2.1\nName: knarr\nVersion: ${PROJECT_VERSION}\n")
file(WRITE ${python_metadata}/entry_points.txt "[fsspec.specs]\nviking = knarr.filesystem:KnarrFileSystem\n")
install(DIRECTORY client/python/knarr ${python_metadata} DESTINATION ${python_directory}
        PATTERN __pycache__ EXCLUDE)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_PACKAGE_NAME knarr)
set(CPACK_PACKAGE_VENDOR "The knarr developers")
set(CPACK_PACKAGE_CONTACT "${maintainer}")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "${PROJECT_DESCRIPTION}")
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION "\
knarr is a storage server that copies every file to other disks, to S3 and
to other regions. This package has the server, the worker for other machines,
the command line, the HTTP gateway, and client libraries for C and Python.")
set(CPACK_STRIP_FILES ON)
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_SOURCE_DIR}/packaging/finish.cmake)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS ON)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS_POLICY ">=")
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS "python3, python3-zmq, python3-msgpack")
set(CPACK_DEBIAN_PACKAGE_SUGGESTS python3-fsspec)
set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE $ENV{DEB_HOST_ARCH}) # by default, this machine's
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION net)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "systemd-standalone-sysusers | systemd")
# The modes must not depend on the checkout's umask.  CPack has an option for that, but in CMake 4.4 it makes `triggers` executable.
set(control ${CMAKE_BINARY_DIR}/install/control)
foreach(script postinst prerm postrm)
  configure_file(packaging/${script} ${control}/${script} COPYONLY
                 FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
endforeach()
configure_file(packaging/triggers ${control}/triggers COPYONLY NO_SOURCE_PERMISSIONS)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${control}/postinst ${control}/prerm ${control}/postrm ${control}/triggers)
include(CPack)
