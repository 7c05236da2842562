// SPDX-License-Identifier: Apache-2.0
#include "http/vault.h"

#include <gtest/gtest.h>

#include "http/testing/server.h"

namespace drover::http {
namespace {

TEST(VaultCall, RedirectsAreLimitedAndKeepTls) {
    const auto to = [](const char* location) { return Response{307, {{"Location", location}}, ""}; };
    EXPECT_EQ(redirect_origin("https://a:8200", to("https://b:8200/v1/x"), 0).value(), "https://b:8200");
    EXPECT_EQ(redirect_origin("https://a:8200", to("http://b:8200/v1/x"), 0).error().retry(), Retry::No);
    EXPECT_EQ(redirect_origin("https://a:8200", to("https://b:8200/v1/x"), 3).error().retry(), Retry::Yes);
}

TEST(VaultCall, ARetryFindsTheNewActiveServer) {
    const testing::Server former([](testing::Peer& peer) {
        peer.read_request();
        peer.answer("", "412 Precondition Failed");
    });
    const testing::Server active([](testing::Peer& peer) { peer.answer(peer.read_request()); });
    std::atomic<int> requests = 0;
    const testing::Server standby([&](testing::Peer& peer) {
        peer.read_request();
        const auto& target = requests++ == 0 ? former : active;
        peer.answer("", "307 Temporary Redirect", "Location: " + target.url("/v1/x") + "\r\n");
    });
    const auto response = call_vault({}, standby.url(""), "/v1/x",
                                     {.method = "POST", .headers = {{"X-Vault-Token", "t"}}, .body = "{}"});
    ASSERT_TRUE(response) << response.error().message();
    for (const char* part : {"POST /v1/x ", "X-Vault-Token: t\r\n", "X-Vault-Request: true\r\n", "\r\n{}"})
        EXPECT_NE(response->body.find(part), std::string::npos) << response->body;
}

}  // namespace
}  // namespace drover::http
