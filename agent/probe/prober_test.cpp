// SPDX-License-Identifier: Apache-2.0
#include "agent/probe/prober.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <future>

#include "agent/probe/testing/scripted_probe.h"
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

std::future<Result<std::string>> begin_probe(Prober& prober, const Prober::Arguments& arguments) {
    const auto promise = std::make_shared<std::promise<Result<std::string>>>();
    auto future = promise->get_future();
    prober.run(arguments, [promise](const Result<std::string>& output) { promise->set_value(output); });
    return future;
}

std::string probe_text(Prober& prober, const Prober::Arguments& arguments) {
    const auto output = begin_probe(prober, arguments).get();
    return output ? std::string(trim(*output)) : output.error().message();
}

class Probes : public testing::Test {
 protected:
    void SetUp() override {
        ASSERT_NE(::mkdtemp(dir_.data()), nullptr);
        ASSERT_TRUE(write_file(script(), scripted_probe(R"(eval "$1")"), 0700));
        ASSERT_EQ(::mkfifo((dir_ + "/fifo").c_str(), 0600), 0);
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }
    std::string script() const { return dir_ + "/probe"; }

    std::string dir_ = "/tmp/drover-probes-XXXXXX";
};

TEST_F(Probes, OneProcessAnswersSuccessiveRequests) {
    Prober prober(kMinute, script());
    const std::string pid = probe_text(prober, {"echo $$"});
    EXPECT_EQ(probe_text(prober, {"echo $$ $# $3", "", std::string("cut\0off", 7)}), pid + " 3 cut");
}

TEST_F(Probes, AnIdleProcessThatEndsIsReplaced) {
    Prober prober(kMinute, script());
    const auto pid = parse_uint(probe_text(prober, {"echo $$"})).value_or(0);
    ASSERT_GT(pid, 1U);
    ASSERT_EQ(::kill(static_cast<pid_t>(pid), SIGKILL), 0);
    EXPECT_EQ(probe_text(prober, {"echo again"}), "again");
}

TEST_F(Probes, ABlockedRequestHoldsUpNoOther) {
    Prober prober(kMinute, script());
    auto blocked = begin_probe(prober, {"cat $2", dir_ + "/fifo"});
    EXPECT_EQ(probe_text(prober, {"echo other"}), "other");
    EXPECT_EQ(probe_text(prober, {"echo late >$2", dir_ + "/fifo"}), "");
    EXPECT_EQ(blocked.get().value_or(""), "late\n");
}

TEST_F(Probes, FailuresNameTheirCause) {
    Prober prober(kMinute, script()), impatient(50 * kMillisecond, script()), absent(kMinute, dir_ + "/none");
    EXPECT_EQ(probe_text(prober, {"echo broken >&2; exit 3"}), script() + " exited with code 3: broken");
    EXPECT_EQ(probe_text(impatient, {"cat $2", dir_ + "/fifo"}), "no response within 50ms");
    EXPECT_TRUE(probe_text(absent, {"users", "root"}).contains(dir_ + "/none"));
}

TEST_F(Probes, TheProgramRegainsItsRightsAfterActingAsAUser) {
    Prober prober(kMinute, DROVER_PROBE_PROGRAM);
    ASSERT_TRUE(make_dirs(dir_ + "/private"));
    EXPECT_EQ(probe_text(prober, {"directories", "65534,65534", dir_, "private"}), "{}");
    EXPECT_TRUE(bool_at(try_parse_json(probe_text(prober, {"volume", dir_ + "/private"})), "is_directory"));
}

}  // namespace
}  // namespace drover::agent
