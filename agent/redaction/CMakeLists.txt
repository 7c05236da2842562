# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_redaction ROOM agent DEPS base
  SRCS
    redactor.cpp
    secret_matcher.cpp
)
drover_test(NAME agent_redaction SRCS redactor_test.cpp DEPS agent_redaction)
drover_fuzz(NAME redactor SRCS redactor_fuzz.cpp DEPS agent_redaction)
