# SPDX-License-Identifier: Apache-2.0
# OpenSSL and zlib are linked through drover_grpc. libcurl is loaded at run time, so only its headers are needed.
drover_room(NAME http DEPS base tls LIBS drover_beast drover_grpc
  SRCS
    async.cpp
    base_url.cpp
    canceller.cpp
    channel.cpp
    client.cpp
    client_state.cpp
    connection.cpp
    curl_library.cpp
    curl_session.cpp
    download.cpp
    exchange_machine.cpp
    failure.cpp
    gzip_decoder.cpp
    headers.cpp
    lookup.cpp
    proxy.cpp
    retry.cpp
    service_error.cpp
    socket_bio.cpp
    stream.cpp
    system_cas.cpp
    tls.cpp
    tls_client.cpp
    tls_connect.cpp
    tls_server.cpp
    url.cpp
    vault.cpp
    wait.cpp
)
add_library(drover_http_testing STATIC testing/server.cpp)
drover_for_tests(drover_http_testing)
target_link_libraries(drover_http_testing PUBLIC drover_http)
drover_use_pch(drover_http_testing STD PUBLIC)
drover_test(NAME http DEPS http_testing
  SRCS
    async_test.cpp
    client_test.cpp
    download_test.cpp
    proxy_test.cpp
    response_test.cpp
    retry_test.cpp
    tls_test.cpp
    url_test.cpp
    vault_test.cpp
)
drover_fuzz(NAME http INPUT_KIB 256 SRCS http_fuzz.cpp DEPS http SEEDS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz_seeds)
