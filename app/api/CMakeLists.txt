# SPDX-License-Identifier: Apache-2.0
# The client alone is what the CLI's verbs link; the server adds routes and Beast's server side.
find_package(ZLIB REQUIRED)
drover_room(NAME api_client ROOM api PCH FULL DEPS base model ports http LIBS drover_beast
  SRCS
    client/client.cpp
    client/exec_call.cpp
    client/failover.cpp
    client/request_failure.cpp
    client/request_kind.cpp
    client/server_pool.cpp
    client/server_selector.cpp
    client/silence_watchdog.cpp
    client/transport.cpp
    exec/exec_frames.cpp
)
drover_room(NAME api PCH FULL DEPS base crypto model ports jobspec http SUBS api_client LIBS drover_beast ZLIB::ZLIB
  SRCS
    audit/sink.cpp
    audit/trail.cpp
    exec/exec_handshake.cpp
    exec/exec_socket.cpp
    exec/tunnel.cpp
    metrics/collect.cpp
    metrics/exporter.cpp
    metrics/format.cpp
    metrics/sink.cpp
    metrics/statsd.cpp
    routes/acl.cpp
    routes/admission.cpp
    routes/agent.cpp
    routes/agent_host.cpp
    routes/agent_log.cpp
    routes/allocs.cpp
    routes/client.cpp
    routes/cluster.cpp
    routes/csi.cpp
    routes/dispatch.cpp
    routes/enrollment.cpp
    routes/evals.cpp
    routes/events.cpp
    routes/exec.cpp
    routes/health.cpp
    routes/jobs.cpp
    routes/login.cpp
    routes/metrics.cpp
    routes/multiregion.cpp
    routes/migration.cpp
    routes/namespaces.cpp
    routes/nodes.cpp
    routes/operator.cpp
    routes/parse.cpp
    routes/peer_request.cpp
    routes/proxy.cpp
    routes/schedulers.cpp
    routes/services.cpp
    routes/usage.cpp
    routes/variables.cpp
    routes/volumes.cpp
    routes/web_ui.cpp
    server/body_pump.cpp
    server/body_reader.cpp
    server/context.cpp
    server/exchange.cpp
    server/failures.cpp
    server/host_check.cpp
    server/http_server.cpp
    server/message.cpp
    server/page_token.cpp
    server/public_fields.cpp
    server/rate_limiter.cpp
    server/request.cpp
    server/request_body.cpp
    server/request_id.cpp
    server/router.cpp
    server/rpc_route.cpp
    server/session.cpp
    server/tls_handshake.cpp
    tunnel/reverse_tunnels.cpp
    tunnel/tunnel_end.cpp
    tunnel/tunnel_listener.cpp
    tunnel/tunnel_loop.cpp
)
drover_test(NAME api_request PCH FULL SRCS server/request_test.cpp DEPS api LIBS ZLIB::ZLIB)
drover_test(NAME api_exec PCH FULL DEPS api http_testing
  SRCS
    exec/exec_frames_test.cpp
    exec/exec_socket_test.cpp
)
drover_test(NAME api_failover PCH FULL DEPS api http_testing
  SRCS
    client/failover_test.cpp
    server/request_id_test.cpp
)
drover_test(NAME api_router PCH FULL SRCS server/router_test.cpp DEPS api)
drover_test(NAME api_http_server PCH FULL DEPS api http_testing
  SRCS
    server/authorization_test.cpp
    server/body_reader_test.cpp
    server/failures_test.cpp
    server/http_server_test.cpp
    server/https_test.cpp
    server/proxy_test.cpp
    server/rate_limiter_test.cpp
    server/routes_test.cpp
    server/streams_test.cpp
)
drover_test(NAME api_tunnels PCH FULL SRCS tunnel/reverse_tunnels_test.cpp DEPS api http_testing server-lite jobspec)
drover_fuzz(NAME api_target INPUT_KIB 1024 PCH FULL SRCS server/target_fuzz.cpp DEPS api
  SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/api_target)
drover_fuzz(NAME exec_frames INPUT_KIB 1024 PCH FULL SRCS exec/exec_frames_fuzz.cpp DEPS api SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/exec_frames)
