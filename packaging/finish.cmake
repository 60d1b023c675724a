# cpack runs this script on the files of the .deb: Debian wants manuals and the changelog compressed.
set(share ${CPACK_TEMPORARY_DIRECTORY}/usr/share)
file(GLOB pages ${share}/man/man?/*.[1-8])
execute_process(COMMAND gzip -9n ${pages} ${share}/doc/knarr/changelog COMMAND_ERROR_IS_FATAL ANY)
file(CREATE_LINK knarr.1.gz ${share}/man/man1/openviking.1.gz SYMBOLIC)
file(CREATE_LINK knarrd.8.gz ${share}/man/man8/openviking-server.8.gz SYMBOLIC)
