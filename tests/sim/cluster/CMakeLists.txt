# SPDX-License-Identifier: Apache-2.0
drover_test(NAME cluster_sim LABEL sim PCH FULL TIMEOUT 900 DEPS server-lite simulation jobspec
  SRCS checks.cpp checks_test.cpp days_test.cpp)
