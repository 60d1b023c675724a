#ifndef BASE_SYSTEM_EMBED_H
#define BASE_SYSTEM_EMBED_H

/*
 * embed - a file of the source tree inside a program.
 *
 * The assembler puts the file between SYMBOL_begin and SYMBOL_end, and a zero byte at SYMBOL_end.
 * The compiler does not know this dependency. So name the file in OBJECT_DEPENDS of the source.
 */

#define EMBED_FILE(symbol, path)                                                      \
    __asm__(".pushsection .rodata\n" #symbol "_begin: .incbin \"" path "\"\n" #symbol \
            "_end: .byte 0\n.popsection\n");                                          \
    extern const char symbol##_begin[], symbol##_end[]

#endif
