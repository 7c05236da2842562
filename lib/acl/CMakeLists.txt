# SPDX-License-Identifier: Apache-2.0
drover_room(NAME acl PCH FULL DEPS base proto model hcl jobspec
  SRCS
    capabilities.cpp
    permissions.cpp
    policy_parser.cpp
)
drover_test(NAME acl PCH FULL SRCS acl_test.cpp DEPS acl base)
drover_fuzz(NAME acl_policy INPUT_KIB 1024 PCH FULL SRCS policy_fuzz.cpp DEPS acl base SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/acl_policy)
