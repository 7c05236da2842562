# SPDX-License-Identifier: Apache-2.0
# OpenSSL is linked through drover_grpc, as in lib/http.
drover_room(NAME tls DEPS base LIBS drover_grpc
  SRCS
    authority.cpp
    certificate.cpp
    cluster_ca.cpp
    expiry.cpp
    identity.cpp
    join_token.cpp
    machine_name.cpp
    protocol.cpp
    renewal.cpp
)
drover_fuzz(NAME enrollment INPUT_KIB 64 SRCS enrollment_fuzz.cpp DEPS tls base)
drover_test(NAME tls DEPS tls
  SRCS
    identity_test.cpp
    protocol_test.cpp
    renewal_test.cpp
)
