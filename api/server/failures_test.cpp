// SPDX-License-Identifier: Apache-2.0
#include "api/server/failures.h"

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

}  // namespace
}  // namespace drover::api::testing
