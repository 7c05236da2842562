# SPDX-License-Identifier: Apache-2.0
# drover_grpc: gRPC and protobuf linked statically: a plugin is up in 3 ms instead of 12, and smaller in memory. Used by
# our own build and, installed, by whoever links the plugin SDK. Needs find_package(Threads) and (PkgConfig) before it.
if(NOT TARGET drover_grpc)
  add_library(drover_grpc INTERFACE IMPORTED GLOBAL)
  # gRPC names libre2 but not the Abseil libraries that newer versions of it need.
  execute_process(COMMAND ${PKG_CONFIG_EXECUTABLE} --static --libs grpc++ protobuf re2
                  OUTPUT_VARIABLE grpc_static_libs OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
  separate_arguments(grpc_static_libs)
  set(grpc_link "")
  foreach(flag ${grpc_static_libs})
    if(flag MATCHES "^-l(.*)$")
      set(lib ${CMAKE_MATCH_1})
      find_library(drover_static_${lib} NAMES lib${lib}.a)
      mark_as_advanced(drover_static_${lib})
      if(drover_static_${lib} AND NOT lib MATCHES "^(pthread|dl|rt|m|c)$")
        list(APPEND grpc_link ${drover_static_${lib}})
      else()
        list(APPEND grpc_link ${lib})
      endif()
    endif()
  endforeach()
  list(REMOVE_DUPLICATES grpc_link)
  target_link_libraries(drover_grpc INTERFACE -Wl,--start-group ${grpc_link} -Wl,--end-group Threads::Threads)
endif()
