// SPDX-License-Identifier: Apache-2.0
// For tests that start a whole server in their process and ask it through its ClusterPort. The server
// runs on simulated time, which passes only while the test waits or calls advance().
#pragma once
#include <gtest/gtest.h>
#include <stdlib.h>

#include "base/files.h"
#include "server-lite/testing/testing.h"
#include "tests/support/eventually.h"

namespace drover::server::testing {

struct TempDir {
    TempDir() {
        char name[] = "/tmp/drover-server-test-XXXXXX";
        path = ::mkdtemp(name);
    }
    ~TempDir() { (void)remove_tree(path); }
    std::string path;
};

// The current test's simulation. It is created on first use and destroyed after the test's fixture.
inline SimulatedRuntime& simulation() {
    struct Cleanup : ::testing::EmptyTestEventListener {
        void OnTestEnd(const ::testing::TestInfo& /*test*/) override { active_simulation.reset(); }
    };
    static std::once_flag registered;
    std::call_once(registered, [] { ::testing::UnitTest::GetInstance()->listeners().Append(new Cleanup); });
    if (!active_simulation) active_simulation = std::make_shared<SimulatedRuntime>(1);
    return *active_simulation;
}
inline void run_until_idle() {
    simulation().run_until_idle();
}
inline void advance(int64_t time) {
    simulation().run_for(time);
}
inline ServerOptions simulated(ServerOptions options) {
    options.runtime = &simulation();
    return options;
}

// Waits for `check`: up to a minute of simulated time, or in real time if the test has no simulation.
template <class Check>
[[nodiscard]] bool eventually(Check&& check) {
    if (!active_simulation) return test_support::eventually(check);
    return active_simulation->run_until([&] { return static_cast<bool>(check()); }, kMinute);
}

// Starts a server on real threads and time, for tests that use sockets.
inline std::unique_ptr<Server> start_threaded(ServerOptions options = testing::options()) {
    auto server = Server::start(std::move(options));
    EXPECT_TRUE(server) << server.error().message();
    return std::move(*server);
}

// Starts a simulated server. On return it is the leader and has no work due.
inline std::unique_ptr<Server> start(ServerOptions options) {
    auto server = Server::start(simulated(std::move(options)));
    EXPECT_TRUE(server) << server.error().message();
    run_until_idle();
    return std::move(*server);
}
inline std::unique_ptr<Server> start(const std::string& dir = "") {
    return start(options(dir));
}

inline cluster::JobRegisterResponse run(Server& server, const model::Job& job) {
    cluster::JobRegisterRequest request;
    *request.mutable_job() = job;
    auto response = call_rpc<cluster::JobRegisterResponse>(server.port(), "Job.Register", request);
    EXPECT_TRUE(response) << response.error().message();
    return response ? *response : cluster::JobRegisterResponse();
}

inline model::Job get_job(Server& server, const std::string& id) {
    cluster::JobGetRequest request;
    request.set_job_id(id);
    return ask<cluster::JobGetResponse>(server.port(), "Job.Get", request).job();
}

inline model::Deployment latest_deployment(Server& server, const std::string& job) {
    cluster::JobGetRequest request;
    request.set_job_id(job);
    return ask<cluster::DeploymentGetResponse>(server.port(), "Job.LatestDeployment", request).deployment();
}

inline std::vector<model::AllocationListStub> allocs_of(Server& server, const std::string& job) {
    cluster::JobAllocationsRequest request;
    request.set_job_id(job);
    auto response = ask<cluster::AllocListResponse>(server.port(), "Job.Allocations", request);
    return {response.allocs().begin(), response.allocs().end()};
}

// Those that the client was given of a version of its job, once there are any.
inline std::vector<model::Allocation> of_version(FakeClient& client, uint64_t version) {
    std::vector<model::Allocation> found;
    EXPECT_TRUE(client.wait_until([&](const auto& all) {
        found.clear();
        for (const auto& alloc : all)
            if (alloc.job().version() == version) found.push_back(alloc);
        return !found.empty();
    }));
    return found;
}

}  // namespace drover::server::testing
