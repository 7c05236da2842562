# SPDX-License-Identifier: Apache-2.0
# OpenSSL comes with gRPC's libraries, as in lib/http.
drover_room(NAME tls DEPS base LIBS drover_grpc
  SRCS
    authority.cpp
    certificate.cpp
    identity.cpp
    protocol.cpp
)
drover_test(NAME tls DEPS tls
  SRCS
    identity_test.cpp
    protocol_test.cpp
)
