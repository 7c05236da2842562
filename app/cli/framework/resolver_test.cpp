// SPDX-License-Identifier: Apache-2.0
// Runs that are named by the name that their submitter gave them.
#include <gtest/gtest.h>

#include "cli/testing/fake_agent.h"
#include "proto/cluster/runs.pb.h"

namespace drover::cli {
namespace {

class RunNameTest : public testing::FakeAgent {
 protected:
    void SetUp() override {
        FakeAgent::SetUp();
        cluster_.on<cluster::RunListRequest, cluster::RunListResponse>(
            "Runs.List", [this](const auto& request) -> Result<cluster::RunListResponse> {
                cluster::RunListResponse response;
                for (const auto& run : runs_)
                    if (run.job_id().starts_with(request.query().prefix()) &&
                        (!request.mine() || run.submitter() == "me"))
                        *response.add_runs() = run;
                return response;
            });
        cluster_.on<cluster::RunGetRequest, cluster::RunGetResponse>(
            "Runs.Get", [this](const auto& request) -> Result<cluster::RunGetResponse> {
                const auto found = std::ranges::find(runs_, request.job_id(), &model::Run::job_id);
                if (found == runs_.end()) return Error(Code::NotFound, "run not found");
                cluster::RunGetResponse response;
                *response.mutable_run() = *found;
                return response;
            });
        answer<cluster::RunControlRequest>("Runs.Control", cluster::RunControlResponse());
    }
    void add_run(const std::string& id, const std::string& submitter, bool ended) {
        auto& run = runs_.emplace_back();
        run.set_job_id(id);
        run.set_name(id.substr(0, id.find('-')));
        run.set_submitter(submitter);
        run.set_status(ended ? "succeeded" : "running");
        run.set_ended(ended);
        run.set_submit_time(std::ssize(runs_) * kSecond);
    }
    static std::string screen(const std::vector<std::string>& line, int expected_code) {
        testing::Console console;
        EXPECT_EQ(run_command_line(line, console.streams), expected_code) << console.both;
        return console.both;
    }

    std::vector<model::Run> runs_;
};

TEST_F(RunNameTest, MeansTheCallersLatestRunOfExactlyThatName) {
    add_run("trial-a", "me", true);
    add_run("trial-b", "me", true);
    add_run("trial-c", "teammate", true);
    add_run("trials-d", "me", true);
    const auto text = screen({"job", "wait", "trial"}, 0);
    testing::shows(text, "Using trial-b, your latest run named \"trial\"\n");
    testing::shows(text, "Run \"trial-b\" succeeded");
    testing::shows(screen({"runs", "tri"}, 1), "matches several runs");
}

TEST_F(RunNameTest, CancelsOnlyARunThatIsUnambiguous) {
    add_run("trial-a", "me", false);
    add_run("trial-b", "me", true);
    testing::shows(screen({"job", "cancel", "trial"}, 0), "Cancelled \"trial-a\"");
    add_run("trial-c", "me", false);
    const auto refusal = screen({"job", "cancel", "trial"}, 1);
    for (const char* part : {"give the ID of one", "trial-a", "trial-c"}) testing::shows(refusal, part);
    EXPECT_EQ(refusal.find("trial-b"), std::string::npos);
}

}  // namespace
}  // namespace drover::cli
