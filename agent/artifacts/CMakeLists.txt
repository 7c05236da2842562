# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_artifacts ROOM agent PCH FULL DEPS base cloud crypto http net SUBS agent_allocdir base_regex
  SRCS
    artifacts.cpp
    bucket_auth.cpp
    checksum.cpp
    downloads.cpp
    gcs.cpp
    git.cpp
    place.cpp
    requester.cpp
    run_confined.cpp
    s3.cpp
    source.cpp
    staged_prefix.cpp
    staging.cpp
    task_fetch.cpp
)
drover_test(NAME agent_artifacts PCH FULL DEPS agent_artifacts http_testing
  SRCS
    artifacts_test.cpp
    bucket_test.cpp
    checksum_test.cpp
    downloads_test.cpp
    place_test.cpp
    run_confined_test.cpp
    service_faults_test.cpp
    source_test.cpp
)
add_dependencies(agent_artifacts_test drover-confined)
drover_fuzz(NAME artifacts PCH FULL SRCS artifacts_fuzz.cpp DEPS agent_artifacts)

# A separate, sandboxed program, so that a libarchive exploit gains no privileges.
add_executable(drover-confined confined/main.cpp confined/confine.cpp confined/unpack.cpp)
target_link_libraries(drover-confined PRIVATE drover_flags drover_base PkgConfig::ARCHIVE)
drover_use_pch(drover-confined STD PRIVATE)
set_target_properties(drover-confined PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/libexec/drover)
install(TARGETS drover-confined RUNTIME DESTINATION libexec/drover)
