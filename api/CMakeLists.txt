# SPDX-License-Identifier: Apache-2.0
# The client alone is what the CLI's verbs link; the server adds routes and Beast's server side.
find_package(ZLIB REQUIRED)
drover_room(NAME api_client ROOM api PCH FULL
  SRCS client/client.cpp client/exec_call.cpp exec/exec_frames.cpp
  DEPS base model ports http
  LIBS drover_beast)
drover_room(NAME api PCH FULL
  SRCS audit/sink.cpp audit/trail.cpp server/body_pump.cpp server/context.cpp server/exchange.cpp exec/exec_socket.cpp server/greeting.cpp server/http_server.cpp server/message.cpp server/rates.cpp server/request.cpp server/request_body.cpp server/router.cpp server/session.cpp exec/tunnel.cpp server/workers.cpp
       routes/access.cpp routes/agent.cpp routes/allocs.cpp routes/client.cpp routes/cluster.cpp routes/dispatch.cpp routes/evals.cpp routes/events.cpp routes/exec.cpp routes/multiregion.cpp routes/volumes.cpp routes/jobs.cpp routes/login.cpp
       routes/metrics.cpp routes/namespaces.cpp routes/nodes.cpp routes/operator.cpp routes/parse.cpp routes/proxy.cpp routes/services.cpp routes/variables.cpp
       exec/exec_handshake.cpp server/host_check.cpp server/page_token.cpp routes/metrics_format.cpp
       routes/csi.cpp routes/page.cpp routes/usage.cpp
  DEPS base model ports jobspec http
  SUBS api_client
  LIBS drover_beast ZLIB::ZLIB)
drover_test(NAME api_request PCH FULL SRCS server/request_test.cpp DEPS api LIBS ZLIB::ZLIB)
drover_test(NAME api_exec PCH FULL SRCS exec/exec_frames_test.cpp exec/exec_socket_test.cpp DEPS api http_testing)
drover_test(NAME api_router PCH FULL SRCS server/router_test.cpp DEPS api)
drover_test(NAME api_http_server PCH FULL
  SRCS server/http_server_test.cpp server/https_test.cpp server/proxy_test.cpp server/judge_test.cpp server/rates_test.cpp server/routes_test.cpp server/streams_test.cpp
  DEPS api http_testing)
drover_fuzz(NAME api_target PCH FULL SRCS server/target_fuzz.cpp DEPS api)
drover_fuzz(NAME exec_frames PCH FULL SRCS exec/exec_frames_fuzz.cpp DEPS api SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/exec_frames)
