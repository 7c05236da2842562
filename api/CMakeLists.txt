# SPDX-License-Identifier: Apache-2.0
# The client alone is what the CLI's verbs link; the server adds routes and Beast's server side.
find_package(ZLIB REQUIRED)
drover_room(NAME api_client ROOM api PCH FULL
  SRCS client/client.cpp client/exec_call.cpp exec_frames.cpp
  DEPS base model ports http
  LIBS drover_beast)
drover_room(NAME api PCH FULL
  SRCS audit/sink.cpp audit/trail.cpp body_pump.cpp context.cpp exchange.cpp exec_socket.cpp greeting.cpp http_server.cpp message.cpp rates.cpp request.cpp request_body.cpp router.cpp session.cpp tunnel.cpp workers.cpp
       routes/access.cpp routes/agent.cpp routes/allocs.cpp routes/client.cpp routes/cluster.cpp routes/dispatch.cpp routes/evals.cpp routes/events.cpp routes/exec.cpp routes/multiregion.cpp routes/volumes.cpp routes/jobs.cpp routes/login.cpp
       routes/metrics.cpp routes/namespaces.cpp routes/nodes.cpp routes/operator.cpp routes/parse.cpp routes/proxy.cpp routes/services.cpp routes/variables.cpp
       exec_handshake.cpp host_check.cpp page_token.cpp routes/metrics_format.cpp
       routes/csi.cpp routes/page.cpp routes/usage.cpp
  DEPS base model ports jobspec http
  SUBS api_client
  LIBS drover_beast ZLIB::ZLIB)
drover_test(NAME api_request PCH FULL SRCS request_test.cpp DEPS api LIBS ZLIB::ZLIB)
drover_test(NAME api_exec PCH FULL SRCS exec_frames_test.cpp exec_socket_test.cpp DEPS api http_testing)
drover_test(NAME api_router PCH FULL SRCS router_test.cpp DEPS api)
drover_test(NAME api_http_server PCH FULL
  SRCS http_server_test.cpp https_test.cpp proxy_test.cpp judge_test.cpp rates_test.cpp routes_test.cpp streams_test.cpp
  DEPS api http_testing)
drover_fuzz(NAME api_target PCH FULL SRCS target_fuzz.cpp DEPS api)
drover_fuzz(NAME exec_frames PCH FULL SRCS exec_frames_fuzz.cpp DEPS api SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/exec_frames)
