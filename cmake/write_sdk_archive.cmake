# SPDX-License-Identifier: Apache-2.0
# cmake -DBUILD=DIR -DOUTPUT=/PATH/NAME.tar[.gz] -P write_sdk_archive.cmake: archives the SDK in a directory NAME.
string(REGEX REPLACE "\\.tar(\\.gz)?$" "" staged ${OUTPUT})
if(staged STREQUAL OUTPUT)
  message(FATAL_ERROR "OUTPUT: found ${OUTPUT}, expected a name that ends in .tar or .tar.gz")
endif()
cmake_path(GET staged FILENAME name)
cmake_path(GET staged PARENT_PATH parent)
file(REMOVE_RECURSE ${staged})
foreach(component plugin-sdk plugin-sdk-notices)
  execute_process(COMMAND ${CMAKE_COMMAND} --install ${BUILD} --prefix ${staged} --component ${component}
    OUTPUT_QUIET COMMAND_ERROR_IS_FATAL ANY)
endforeach()
execute_process(COMMAND tar --create --auto-compress --sort=name --owner=0 --group=0 --mode=go=rX --file ${OUTPUT}
  --directory ${parent} ${name} COMMAND_ERROR_IS_FATAL ANY)
file(REMOVE_RECURSE ${staged})
