// SPDX-License-Identifier: Apache-2.0
#include "api/server/failures.h"

#include "api/client/client.h"
#include "api/client/request_failure.h"
#include "api/server/body_pump.h"
#include "api/server/context.h"
#include "api/testing/http_fixture.h"

namespace drover::api::testing {
namespace {

[[noreturn]] void throw_in_handler() {
    throw std::length_error("injected");
}

TEST_F(HttpServerTest, AnExceptionInAnyStepFailsOnlyItsRequest) {
    using Step = std::function<void(const ExchangePtr&)>;
    static const std::map<std::string, Step> steps{
        {"/ok", [](const ExchangePtr& on) { on->reply_empty(); }},
        {"/handler", [](const ExchangePtr&) { throw_in_handler(); }},
        {"/posted", [](const ExchangePtr& on) { on->post([on] { throw_in_handler(); }); }},
        {"/blocking", [](const ExchangePtr& on) { on->run_blocking(throw_in_handler); }},
        {"/rpc",
         [](const ExchangePtr& on) {
             api::ask<cluster::JobListResponse>(on, "Job.List", cluster::ListRequest(),
                                                [](auto&, auto&) { throw_in_handler(); });
         }},
        {"/stream",
         [](const ExchangePtr& on) {
             on->run_stream([on] {
                 if (on->stream("text/plain")->write("begun")) throw_in_handler();
             });
         }},
        {"/chunks", [](const ExchangePtr& on) {
             send_chunks(on, "text/plain", [](const auto&) -> std::optional<Chunk> { throw_in_handler(); });
         }}};
    options_.handler = [](const ExchangePtr& on) { steps.at(on->request.target)(on); };
    start();
    for (const char* path : {"/handler", "/posted", "/blocking", "/rpc"})
        EXPECT_TRUE(get(path).starts_with("HTTP/1.1 500")) << path;
    for (const char* path : {"/stream", "/chunks"})
        EXPECT_FALSE(get(path).ends_with("0\r\n\r\n")) << path << " looks complete";
    for (int loop = 0; loop < kIoThreads; ++loop) EXPECT_TRUE(get("/ok").starts_with("HTTP/1.1 200"));
}

TEST_F(HttpServerTest, AnErrorsReasonReachesTheClient) {
    options_.handler = [](const ExchangePtr& on) {
        if (on->request.target == "/new")
            return on->fail(make_error(Code::Unavailable, ErrorReason::NoLeader, "reworded"));
        on->fail(500, on->request.target == "/old" ? "No cluster leader" : "something else");
    };
    start();
    EXPECT_NE(get("/new").find("\r\nX-Drover-Error-Reason: no-leader\r\n"), std::string::npos);
    EXPECT_EQ(get("/old").find("X-Drover-Error-Reason"), std::string::npos);

    auto client = Client::create({.address = "http://" + server_->addresses()[0]});
    ASSERT_TRUE(client);
    const auto error = client->get("/new").error();
    EXPECT_EQ(error.message(), "Unexpected response code: 500 (reworded)");
    EXPECT_EQ(request_reason(error), ErrorReason::NoLeader);
    EXPECT_EQ(request_reason(client->get("/old").error()), ErrorReason::NoLeader);
    EXPECT_EQ(request_reason(client->get("/other").error()), ErrorReason::None);
}

}  // namespace
}  // namespace drover::api::testing
