# SPDX-License-Identifier: Apache-2.0
# Links gRPC and protobuf statically, so that a plugin starts faster and uses less memory. Used by our own build and,
# installed, by whoever links the plugin SDK. Needs find_package(Threads) and (PkgConfig) before it.
#   drover_grpc         OpenSSL, zlib and c-ares are shared libraries
#   drover_grpc_static  only glibc is shared
function(drover_add_grpc target flags)  # the remaining arguments name the shared libraries
  set(shared pthread dl rt m c ${ARGN})
  set(link "")
  foreach(flag ${flags})
    if(NOT flag MATCHES "^-l(.*)$")
      continue()
    endif()
    set(lib ${CMAKE_MATCH_1})
    find_library(drover_static_${lib} NAMES lib${lib}.a PATHS ${CMAKE_CXX_IMPLICIT_LINK_DIRECTORIES})
    mark_as_advanced(drover_static_${lib})
    if(drover_static_${lib} AND NOT lib IN_LIST shared)
      list(APPEND link ${drover_static_${lib}})
    else()
      list(APPEND link ${lib})
    endif()
  endforeach()
  list(REMOVE_DUPLICATES link)
  add_library(${target} INTERFACE IMPORTED GLOBAL)
  target_link_libraries(${target} INTERFACE -Wl,--start-group ${link} -Wl,--end-group Threads::Threads)
endfunction()

if(NOT TARGET drover_grpc)
  # gRPC names libre2 but not the Abseil libraries that newer versions of it need.
  execute_process(COMMAND ${PKG_CONFIG_EXECUTABLE} --static --libs grpc++ protobuf re2
                  OUTPUT_VARIABLE grpc_static_libs OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
  separate_arguments(grpc_static_libs)
  drover_add_grpc(drover_grpc "${grpc_static_libs}" ssl crypto z cares atomic)
  drover_add_grpc(drover_grpc_static "${grpc_static_libs}")
  target_link_options(drover_grpc_static INTERFACE -static-libstdc++ -static-libgcc -Wl,--undefined=drover_glibc_compat)
endif()
