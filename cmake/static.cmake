# Programs that need no library of the machine.  cmake/static-libraries.sh builds what Debian lacks.
set(CMAKE_FIND_LIBRARY_SUFFIXES .a)
set(CMAKE_C_STANDARD_LIBRARIES "-lgnutls -lhogweed -lnettle -lgmp -ltasn1 -lssl -lcrypto -lsodium -lz -lzstd -lstdc++ -latomic -lm")
add_link_options(-static-pie -L${CMAKE_PREFIX_PATH}/lib LINKER:--wrap=iconv_open)

add_library(without_plugins OBJECT packaging/static.c)
link_libraries($<TARGET_OBJECTS:without_plugins>)
