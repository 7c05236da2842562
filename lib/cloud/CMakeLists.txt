# SPDX-License-Identifier: Apache-2.0
drover_room(NAME cloud DEPS base crypto http SUBS base_regex
  SRCS
    aws_credentials.cpp
    aws_profile.cpp
    aws_request.cpp
    aws_settings.cpp
    credential_cache.cpp
    discover.cpp
    discover_aws.cpp
    discover_azure.cpp
    discover_gce.cpp
    document.cpp
    metadata.cpp
    oauth_credentials.cpp
    session.cpp
)
target_link_libraries(drover_cloud PUBLIC PkgConfig::XML PRIVATE drover_jwt)
drover_test(NAME cloud DEPS cloud http_testing jwt
  SRCS
    aws_settings_test.cpp
    credentials_test.cpp
    discover_test.cpp
    failures_test.cpp
)
drover_fuzz(NAME cloud INPUT_KIB 32768 SRCS cloud_fuzz.cpp DEPS cloud)
