// SPDX-License-Identifier: Apache-2.0
// Tests the authorization of agent-local routes and of the Task API socket.
#include "api/testing/http_fixture.h"
#include "base/files.h"
#include "ports/task_sockets.h"

namespace drover::api {
namespace {

constexpr std::string_view kGood = "X-Nomad-Token: good\r\n";

class AuthorizationTest : public testing::HttpServerTest {
 protected:
    void SetUp() override {
        HttpServerTest::SetUp();
        cluster_.on<cluster::JudgeRequest, cluster::JudgeResponse>(
            "Access.Judge", [this](const auto& request) -> Result<cluster::JudgeResponse> {
                ++calls_;
                const auto& query = request.query();
                const bool on = access_control_ && query.region().empty();
                if (on && !query.auth_token().empty() && query.auth_token() != "good")
                    return make_error(Code::PermissionDenied, "Permission denied");
                cluster::JudgeResponse response;
                response.set_everything(!on);
                response.set_allowed(!on || query.auth_token() == "good");
                response.set_node_id(node_.id);
                return response;
            });
    }
    bool access_control_ = false;
    std::atomic<int> calls_ = 0;
};

TEST_F(AuthorizationTest, CachesThatAclsAreDisabled) {
    start();
    for (int i = 0; i < 10; ++i) EXPECT_HAS(get("/v1/client/stats"), "200 OK");
    EXPECT_EQ(calls_, 1);
}

TEST_F(AuthorizationTest, ARegionWithoutAclsDoesNotBypassLocalAcls) {
    access_control_ = true;
    start();
    for (const auto& path :
         {fmt::format("/v1/client/fs/ls/{}", node_.alloc), std::string("/v1/client/stats")}) {
        EXPECT_HAS(get(path + "?region=mars"), "403 Forbidden");
        EXPECT_HAS(get(path), "403 Forbidden");
        EXPECT_HAS(get(path + "?region=mars", kGood), "200 OK");
    }
}

class TaskSocketTest : public AuthorizationTest {
 protected:
    void SetUp() override {
        AuthorizationTest::SetUp();
        ASSERT_NE(::mkdtemp(dir_.data()), nullptr);
        options_.tasks = ports::TaskSockets::create().value();
        place_ = listen("task.sock", "a/server");
        start();
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }
    ports::TaskSockets::Registration listen(const std::string& name, const std::string& task) {
        UniqueFd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
        sockaddr_un address{};
        address.sun_family = AF_UNIX;
        path(name).copy(address.sun_path, sizeof address.sun_path - 1);
        EXPECT_EQ(::bind(fd.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
        EXPECT_EQ(::listen(fd.get(), 8), 0);
        return options_.tasks->add(std::move(fd), task).value();
    }
    std::string path(const std::string& name) const { return dir_ + "/" + name; }
    std::string get_from_socket(std::string_view target, std::string_view headers = "",
                                const std::string& at = "task.sock") {
        testing::Wire wire(path(at));
        wire.send(fmt::format("GET {} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{}\r\n", target, headers));
        return wire.receive();
    }
    std::string dir_ = "/tmp/api-test.XXXXXX";
    ports::TaskSockets::Registration place_;
};

TEST_F(TaskSocketTest, EveryRequestNeedsAToken) {
    for (const bool on : {false, true}) {
        access_control_ = on;
        start();
        for (const auto* target : {"/v1/jobs", "/v1/regions", "/v1/nosuch"}) {
            EXPECT_HAS(get_from_socket(target), "401 Unauthorized");
            EXPECT_HAS(get_from_socket(target, "X-Nomad-Token: bad\r\n"), on ? "403 Forbidden" : "HTTP/1.1 ");
        }
        EXPECT_HAS(get_from_socket("/v1/jobs", kGood), "\"ID\":\"web\"");
        EXPECT_HAS(get_from_socket("/v1/jobs", "Authorization: Bearer good\r\n"), "\"ID\":\"web\"");
    }
    EXPECT_HAS(get("/v1/regions"), "200 OK");
}

TEST_F(TaskSocketTest, SocketsComeAndGoWhileTheServerRuns) {
    auto other = listen("other.sock", "b/server");
    EXPECT_HAS(get_from_socket("/v1/jobs", kGood, "other.sock"), "200 OK");
    other.reset();
    UniqueFd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    path("other.sock").copy(address.sun_path, sizeof address.sun_path - 1);
    EXPECT_NE(::connect(fd.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    EXPECT_HAS(get_from_socket("/v1/jobs", kGood), "200 OK");
}

}  // namespace
}  // namespace drover::api
