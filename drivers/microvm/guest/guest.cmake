# SPDX-License-Identifier: Apache-2.0
# The guest's init program, which the plugin carries as data. It is built the same way in every preset.
add_executable(drover-microvm-init
  ${CMAKE_CURRENT_LIST_DIR}/boot.cpp
  ${CMAKE_CURRENT_LIST_DIR}/files.cpp
  ${CMAKE_CURRENT_LIST_DIR}/init.cpp
  ${CMAKE_CURRENT_LIST_DIR}/network.cpp
  ${CMAKE_CURRENT_LIST_DIR}/process.cpp
  ${CMAKE_CURRENT_LIST_DIR}/results.cpp
  ${CMAKE_CURRENT_LIST_DIR}/sessions.cpp
)
target_compile_features(drover-microvm-init PRIVATE cxx_std_23)
target_include_directories(drover-microvm-init PRIVATE ${CMAKE_CURRENT_LIST_DIR}/../../..)
target_compile_options(drover-microvm-init PRIVATE ${DROVER_WARNINGS} -Os -g0 -fno-exceptions -fno-rtti
  -fno-asynchronous-unwind-tables -ffunction-sections -fdata-sections)
target_link_options(drover-microvm-init PRIVATE -static -Wl,--gc-sections -Wl,--strip-all -Wl,--build-id=none)
set_target_properties(drover-microvm-init PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})

# Makes the program available to initrd.cpp, a source of `target`.
function(microvm_embed_init target)
  set(file ${CMAKE_CURRENT_BINARY_DIR}/drover-microvm-init)
  cmake_path(GET CMAKE_CURRENT_FUNCTION_LIST_DIR PARENT_PATH sources)
  set_source_files_properties(${sources}/initrd.cpp PROPERTIES
    OBJECT_DEPENDS ${file} COMPILE_DEFINITIONS DROVER_MICROVM_INIT_FILE="${file}")
  add_dependencies(${target} drover-microvm-init)
endfunction()
