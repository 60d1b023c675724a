# cpack runs this script on the files of the .deb.

# Without dpkg-shlibdeps, cpack would make a package that depends on no library.
foreach(tool dpkg-shlibdeps file)
  find_program(path_of_${tool} ${tool})
  if(NOT path_of_${tool})
    message(FATAL_ERROR "The package needs the program ${tool}: sudo apt install dpkg-dev file")
  endif()
endforeach()

# Debian wants manuals and the changelog compressed.
set(share ${CPACK_TEMPORARY_DIRECTORY}/usr/share)
file(GLOB pages ${share}/man/man?/*.[1-8])
execute_process(COMMAND gzip -9n ${pages} ${share}/doc/knarr/changelog COMMAND_ERROR_IS_FATAL ANY)
file(CREATE_LINK knarr.1.gz ${share}/man/man1/openviking.1.gz SYMBOLIC)
file(CREATE_LINK knarrd.8.gz ${share}/man/man8/openviking-server.8.gz SYMBOLIC)
