// SPDX-License-Identifier: Apache-2.0
// A fixture for running commands in process: the real HTTP server over a scripted cluster and node.
#pragma once
#include <gtest/gtest.h>

#include "api/server/http_server.h"
#include "api/testing/fake_ports.h"
#include "base/log.h"
#include "cli/testing/console.h"

namespace drover::cli::testing {

inline constexpr const char* kId = "c91e127f-c5d1-de17-2128-7249f27d5090";

class FakeAgent : public ::testing::Test {
 protected:
    void SetUp() override {
        log::configure({.level = log::Level::Off});
        serve("127.0.0.1:0");
        ::setenv("NOMAD_ADDR", ("http://" + server_->addresses()[0]).c_str(), 1);
    }
    void TearDown() override { ::unsetenv("NOMAD_ADDR"); }

    void serve(const std::string& address) {
        api::HttpOptions options;
        options.bind = {address};
        options.cluster = &cluster_;
        options.node = &node_;
        options.server = true;
        auto started = api::HttpServer::start(std::move(options));
        ASSERT_TRUE(started) << started.error().message();
        server_ = std::move(*started);
    }
    template <class Request, class Response>
    void answer(const std::string& method, Response response) {
        cluster_.on<Request, Response>(method,
                                       [response](const Request&) -> Result<Response> { return response; });
    }
    std::string output(const std::vector<std::string>& line) {
        Console console;
        EXPECT_EQ(run_command_line(line, console.streams), 0) << console.both;
        return console.out;
    }

    api::testing::FakeCluster cluster_;
    api::testing::FakeNode node_;
    std::unique_ptr<api::HttpServer> server_;
};

inline void shows(const std::string& text, const std::string& part) {
    EXPECT_PRED_FORMAT2(::testing::IsSubstring, part, text);
}

}  // namespace drover::cli::testing
