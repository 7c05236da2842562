# SPDX-License-Identifier: Apache-2.0
# Writes the commit of SOURCE to the header OUTPUT, which is touched only when it changes. Empty outside a checkout.
if(EXISTS ${SOURCE}/.git)
  execute_process(COMMAND git -C ${SOURCE} describe --always --abbrev=12 --dirty --exclude=*
    OUTPUT_VARIABLE revision OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
endif()
file(CONFIGURE OUTPUT ${OUTPUT} CONTENT "#define DROVER_REVISION \"${revision}\"\n")
