// SPDX-License-Identifier: Apache-2.0
// Embeds a file in the program's read-only data.
#pragma once
#include <string_view>

// Defines `std::string_view NAME()`, which returns the content of the file at the string literal PATH. Use it
// in the global namespace, and make the object file depend on PATH.
#define DROVER_EMBEDDED_FILE(NAME, PATH)                                        \
    asm(".pushsection .rodata\n"                                                \
        ".balign 16\n" #NAME                                                    \
        "_begin:\n"                                                             \
        ".incbin \"" PATH "\"\n" #NAME                                          \
        "_end:\n"                                                               \
        ".popsection\n");                                                       \
    extern "C" const char NAME##_begin[] __attribute__((visibility("hidden"))); \
    extern "C" const char NAME##_end[] __attribute__((visibility("hidden")));   \
    static std::string_view NAME() {                                            \
        return {NAME##_begin, static_cast<size_t>(NAME##_end - NAME##_begin)};  \
    }
