// SPDX-License-Identifier: Apache-2.0
#include <filesystem>

#include "base/error_reason.h"
#include "base/files.h"
#include "base/strings.h"
#include "cli/job/plain_error.h"
#include "cli/output/diff_text.h"
#include "cli/submit/line_merger.h"
#include "cli/submit/log_copy.h"
#include "cli/submit/workspace.h"
#include "cli/testing/fake_agent.h"
#include "model/canonicalize.h"
#include "model/validate.h"
#include "proto/cluster/runs.pb.h"
#include "proto/model/diff.pb.h"

namespace drover::cli {
namespace {

using testing::Console;
using testing::shows;

class Submit : public testing::FakeAgent {
 protected:
    void SetUp() override {
        FakeAgent::SetUp();
        cluster::NamespaceListResponse namespaces;
        auto& ns = *namespaces.add_namespaces();
        ns.set_name("default");
        auto& volume = *ns.mutable_runs()->add_volumes();
        volume.set_name("programs");
        volume.set_path("/usr");
        answer<cluster::ListRequest>("Cluster.Namespaces", namespaces);
        cluster_.on<cluster::JobRegisterRequest, cluster::JobRegisterResponse>(
            "Job.Register", [this](const auto& request) -> Result<cluster::JobRegisterResponse> {
                requests_.push_back(request);
                if (requests_.size() <= failures_) return Error(Code::Unavailable, "no answer");
                return cluster::JobRegisterResponse();
            });
    }
    void set_job_exists(bool exists) {
        cluster_.on<cluster::JobGetRequest, cluster::JobSummaryResponse>(
            "Job.Summary", [exists](const auto&) -> Result<cluster::JobSummaryResponse> {
                if (!exists) return Error(Code::NotFound, "job not found");
                cluster::JobSummaryResponse response;
                response.mutable_summary()->set_job_id("some");
                return response;
            });
    }
    model::Job submitted(const std::string& line) {
        const auto id = output(split("submit -detach " + line, ' '));
        auto job = requests_.at(requests_.size() - 1).job();
        EXPECT_EQ(id, job.id() + "\n");
        model::canonicalize(job);
        const auto valid = model::validate(job);
        EXPECT_TRUE(valid) << valid.error().message();
        return job;
    }

    std::vector<cluster::JobRegisterRequest> requests_;
    size_t failures_ = 0;
};

TEST_F(Submit, SlurmsDefaultsAreOptIn) {
    ::setenv("API_KEY", "only-in-the-private-part", 1);
    const auto released = submitted("-nodes 2 -gpus 2 -retries 1 train");
    EXPECT_EQ(requests_[0].private_environment(), "");
    EXPECT_EQ(released.gangs(0).completion(), "leader");
    EXPECT_EQ(released.task_groups(0).tasks(0).kill_signal(), "");
    EXPECT_EQ(released.task_groups(0).disconnect().lost_after(), 5 * kMinute);
    EXPECT_TRUE(released.task_groups(0).disconnect().wait_until_lost());
    const auto job = submitted("-defaults slurm -nodes 2 -gpus h100:2 train");
    const auto& task = job.task_groups(0).tasks(0);
    EXPECT_EQ(job.gangs(0).completion(), "all");
    EXPECT_EQ(task.kill_signal(), "SIGTERM");
    EXPECT_EQ(task.kill_timeout(), 30 * kSecond);
    EXPECT_EQ(task.env().at("CUDA_VISIBLE_DEVICES"), "0,1");
    EXPECT_NE(requests_[1].private_environment().find("only-in-the-private-part"), std::string::npos);
    requests_[1].clear_private_environment();
    EXPECT_EQ(requests_[1].SerializeAsString().find("only-in-the-private-part"), std::string::npos);
}

TEST_F(Submit, PlacementDiskAndArrayValues) {
    const auto job =
        submitted("-pool fast -constraint meta.rack!=r1 -exclude a,b -disk 2G -array 1-9:2,20%2 trial");
    const auto& group = job.task_groups(0);
    EXPECT_EQ(job.node_pool(), "fast");
    EXPECT_EQ(group.constraints(0).l_target() + group.constraints(0).operand(), "${meta.rack}!=");
    EXPECT_EQ(group.constraints(2).r_target(), "b");
    EXPECT_EQ(group.ephemeral_disk().size_mb(), 2048);
    EXPECT_EQ(group.count(), 6);
    EXPECT_EQ(group.max_concurrent(), 2);
}

TEST_F(Submit, EachRunIsNewAndRunsOnce) {
    const auto job = submitted("python -u train.py");
    EXPECT_TRUE(job.id().starts_with("train-"));
    EXPECT_NE(submitted("python -u train.py").id(), job.id());
    EXPECT_TRUE(requests_[0].enforce_index());
    EXPECT_EQ(job.retention(), 168 * kHour);
    const auto& group = job.task_groups(0);
    EXPECT_TRUE(group.has_requeue() && !group.requeue());
    EXPECT_EQ(group.tasks(0).restart_policy().attempts(), 0);
    EXPECT_EQ(group.reschedule_policy().attempts(), 0);
    EXPECT_FALSE(group.has_max_run_duration());
}

TEST_F(Submit, FlagsBecomeJobFields) {
    auto job = submitted(
        "-array 9 -retries 2 -requeue -memory 32G -cpus 4 -time 90m -priority 20 -after a -after any:b "
        "-signal usr1@5m -output /usr/%j-%a-%A-%x.out true");
    auto group = job.task_groups(0);
    EXPECT_EQ(group.count(), 9);
    EXPECT_EQ(group.max_concurrent(), 9);
    EXPECT_EQ(group.reschedule_policy().attempts(), 2);
    EXPECT_TRUE(group.requeue());
    EXPECT_EQ(group.max_run_duration(), 90 * kMinute);
    EXPECT_EQ(group.warning().signal(), "SIGUSR1");
    EXPECT_EQ(group.warning().before(), 5 * kMinute);
    EXPECT_EQ(group.tasks(0).resources().memory_mb(), 32768);
    EXPECT_EQ(group.tasks(0).resources().cores(), 4);
    EXPECT_EQ(group.tasks(0).log_config().output(),
              fmt::format("/usr/{0}-${{NOMAD_ALLOC_INDEX}}-{0}-true.out", job.id()));
    EXPECT_EQ(job.priority(), 20);
    EXPECT_EQ(job.dependencies(0).after() + job.dependencies(1).after(), "successany");

    job = submitted("-nodes 4 -gpus 8 -topology meta.rack -image app torchrun");
    EXPECT_EQ(job.gangs(0).required_topology(), "${meta.rack}");
    group = job.task_groups(0);
    EXPECT_EQ(group.count(), 4);
    EXPECT_EQ(job.gangs(0).completion(), "leader");
    const auto& task = group.tasks(0);
    EXPECT_EQ(task.driver(), "oci");
    EXPECT_EQ(task.resources().devices(0).count(), 8U);
    EXPECT_EQ(task.env().at("PET_NPROC_PER_NODE"), "8");
    EXPECT_EQ(task.env().at("PET_NODE_RANK"), "${DROVER_GANG_RANK}");
    EXPECT_TRUE(task.identity().env());
}

TEST_F(Submit, TimeLimitsTakeDaysAndSlurmsFormats) {
    for (const auto& [text, limit] : std::map<std::string, int64_t>{{"2d", 48 * kHour},
                                                                    {"1d12h", 36 * kHour},
                                                                    {"90", 90 * kMinute},
                                                                    {"1:30", 90 * kSecond},
                                                                    {"4:00:00", 4 * kHour},
                                                                    {"1-12", 36 * kHour},
                                                                    {"1-0:30", 1470 * kMinute},
                                                                    {"2-01:00:05", 49 * kHour + 5 * kSecond}})
        EXPECT_EQ(submitted("-time " + text + " true").task_groups(0).max_run_duration(), limit) << text;
}

TEST_F(Submit, RefusalsArePlainSentences) {
    const auto refusal = [&](const Error& error) {
        cluster_.on<cluster::JobRegisterRequest, cluster::JobRegisterResponse>(
            "Job.Register", [error](const auto&) -> Result<cluster::JobRegisterResponse> { return error; });
        Console console;
        EXPECT_EQ(run_command_line({"submit", "true"}, console.streams), 125);
        return console.err;
    };
    set_job_exists(false);
    shows(refusal(Error(Code::InvalidArgument, "2 errors occurred:\n\t* one (1)\n\t* two\n")),
          "Error submitting the run: one (1); two\n");
    shows(refusal(Error(Code::PermissionDenied, "Permission denied")),
          "run: Permission denied: this needs a valid token with the capability submit-job");
    EXPECT_EQ(plain_error(Error(Code::Unknown, "rpc error: code = Unknown desc = no shell")).message(),
              "no shell");
}

TEST_F(Submit, ARequeueAndItsCauseAreReportedOnce) {
    const auto reads = std::make_shared<std::atomic<uint64_t>>(0);
    cluster_.on<cluster::RunGetRequest, cluster::RunGetResponse>(
        "Runs.Get", [reads](const auto&) -> Result<cluster::RunGetResponse> {
            cluster::RunGetResponse response;
            response.mutable_meta()->set_index(++*reads);
            auto& run = *response.mutable_run();
            run.set_ended(*reads > 2);
            run.set_status(run.ended() ? "failed" : "waiting");
            run.set_gang(true);
            run.set_exit_code(7);
            run.set_description("rank 0 on node \"b\"");
            (*run.mutable_counts())[run.status()] = 2;
            return response;
        });
    cluster::AllocListResponse allocs;
    auto& lost = *allocs.add_allocs();
    lost.set_id(testing::kId);
    lost.set_name("j.run[1]");
    lost.set_task_group("run");
    lost.set_node_name("a");
    lost.set_client_status("lost");
    answer<cluster::JobAllocationsRequest>("Job.Allocations", allocs);
    cluster::JobGetResponse job;
    *job.mutable_job() = submitted("-nodes 2 -requeue true");
    answer<cluster::JobGetRequest>("Job.Get", job);
    Console console;
    EXPECT_EQ(run_command_line(split("submit -nodes 2 -requeue true", ' '), console.streams), 7);
    shows(console.err, "\n==> Requeueing rank 1, because node \"a\" went down\n==> Run true-");
    EXPECT_EQ(console.err.find("Requeueing"), console.err.rfind("Requeueing"));
    shows(console.err, "failed with exit code 7: rank 0 on node \"b\"\n");
}

TEST(PlanDiff, ShowsATimeLimitWithUnits) {
    model::JobDiff diff;
    auto& group = *diff.add_task_groups();
    group.set_type("Edited");
    auto& field = *group.add_fields();
    field.set_type("Edited");
    field.set_name("MaxRunDuration");
    field.set_old(std::to_string(kHour));
    field.set_new_(std::to_string(90 * kMinute));
    shows(diff_text(diff, {}), R"(MaxRunDuration: "1h0m0s" => "1h30m0s")");
}

TEST(LineMerger, NoLineMixesTwoSources) {
    LineMerger merger;
    const int a = 0, b = 1;
    EXPECT_EQ(merger.add(&a, "[0] ", "one\n\ntw"), "[0] one\n[0] \n[0] tw");
    EXPECT_EQ(merger.add(&a, "[0] ", "o"), "o");
    EXPECT_EQ(merger.add(&b, "[1] ", "three"), "\n[1] three");
    EXPECT_EQ(merger.finish(&a), "");
    EXPECT_EQ(merger.finish(&b), "\n");
}

TEST_F(Submit, PrintsTheJobInsteadOfSubmittingIt) {
    shows(output({"submit", "-print-hcl", "echo", "-n"}), "\n        args     = [\"-n\"]\n");
    EXPECT_TRUE(requests_.empty());
}

TEST_F(Submit, BadInputIsExplained) {
    for (const auto& [line, problem] : std::vector<std::pair<std::string, std::string>>{
             {"-gpus 1", "A command is required"},
             {"-array 9-0 true", "a count such as 100"},
             {"-array 5%0 true", "a count such as 100"},
             {"-array 2 -nodes 2 true", "cannot be combined"},
             {"-topology meta.rack true", "with -nodes"},
             {"-nodes 2 -topology rack true", "such as meta.rack"},
             {"-tty -detach sh", "cannot be combined"},
             {"-time 1:2:3:4 true", "a duration such as"},
             {"-time 1h2d true", "a duration such as"},
             {"-time 999999-0 true", "a duration such as"},
             {"-time 999999d true", "a duration such as"},
             {"-time 1m -signal USR1@5m true", "shorten -signal, or raise -time"},
             {"-output /usr/%N.out true", "only the patterns"},
             {"-memory lots true", "a size such as"},
             {"-gpus -1 true", "a number from 0"},
             {"-signal USR1 true", "such as USR1@5m"},
             {"-name a/b true", "letters, digits"},
             {"-env NOT_SET_ANYWHERE true", "is not set"},
             {"-output /var/out true", "not in a writable shared volume"},
             {"-namespace other true", "does not exist"},
             {"echo caf\xe9", "not valid UTF-8"}}) {
        Console console;
        EXPECT_EQ(run_command_line(split("submit " + line, ' '), console.streams), 125) << line;
        shows(console.err, problem);
    }
    EXPECT_TRUE(requests_.empty());
}

TEST_F(Submit, OnlyDefaultsAreLeftOutForOlderServers) {
    set_job_exists(false);
    // The level is raised as soon as a request lacks the defaults.
    cluster_.on<cluster::JobRegisterRequest, cluster::JobRegisterResponse>(
        "Job.Register", [this](const auto& request) -> Result<cluster::JobRegisterResponse> {
            if (request.job().task_groups(0).disconnect().wait_until_lost())
                return make_error(Code::FailedPrecondition, ErrorReason::NeedsFeatureLevel,
                                  "the job needs feature level 4");
            requests_.push_back(request);
            return cluster::JobRegisterResponse();
        });
    EXPECT_FALSE(submitted("train").task_groups(0).tasks(0).has_init());
    for (const std::string option : {"-signal=B:USR1@5m", "-defaults=slurm"}) {
        Console console;
        EXPECT_EQ(run_command_line({"submit", "-detach", option, "train"}, console.streams), 125) << option;
        shows(console.err, "needs feature level 4");
    }
    EXPECT_EQ(requests_.size(), 1U);
}

TEST_F(Submit, AFailedRequestIsRepeatedOnlyIfItHadNoEffect) {
    failures_ = 1;
    set_job_exists(true);
    submitted("true");
    EXPECT_EQ(requests_.size(), 1U);

    requests_.clear();
    set_job_exists(false);
    submitted("true");
    ASSERT_EQ(requests_.size(), 2U);
    EXPECT_EQ(requests_[0].job().id(), requests_[1].job().id());

    failures_ = SIZE_MAX;
    Console console;
    EXPECT_EQ(run_command_line({"submit", "true"}, console.streams), 125);
    shows(console.err, "no answer");
}

class Workspace : public ::testing::Test {
 protected:
    void SetUp() override {
        root_ = ::testing::TempDir() + "workspace-XXXXXX";
        ASSERT_NE(::mkdtemp(root_.data()), nullptr);
        for (const auto& [path, text] : std::map<std::string, std::string>{{"/nfs/me/train.py", "shared"},
                                                                           {"/nfs2/work/train.py", "local"},
                                                                           {"/nfs2/work/key.pem", "secret"},
                                                                           {"/nfs2/work/a.out", "\x7f\xff"},
                                                                           {"/nfs2/tool", "#!/bin/sh"}}) {
            std::filesystem::create_directories(std::filesystem::path(root_ + path).parent_path());
            ASSERT_TRUE(write_file(root_ + path, text));
        }
        std::filesystem::create_directory_symlink("nfs", root_ + "/home");
        ns_.mutable_runs()->add_volumes()->set_path(root_ + "/home");
    }
    void TearDown() override { std::filesystem::remove_all(root_); }

    // Returns the working directory, the command and the script's text, or the error.
    std::string choose(const std::string& directory, const std::string& command) {
        RunSpec spec;
        spec.command = split(replace_all(command, "ROOT", root_), ' ');
        if (const auto note = choose_workspace(ns_, root_ + directory, spec); !note)
            return note.error().message();
        const auto script = spec.script ? spec.script->path + "=" + spec.script->text : "";
        return replace_all(fmt::format("{}|{}|{}", spec.work_dir, join(spec.command, " "), script), root_,
                           "ROOT");
    }

    std::string root_;
    model::Namespace ns_;
};

TEST_F(Workspace, ASharedDirectoryIsKept) {
    EXPECT_EQ(choose("/nfs/me", "python train.py"), "ROOT/home/me|/usr/bin/env python train.py|");
    EXPECT_EQ(choose("/nfs/me", "train.py"), "ROOT/home/me|./train.py|");
    EXPECT_EQ(choose("/nfs", "ls"), "ROOT/home|/usr/bin/env ls|");
}

TEST_F(Workspace, ElsewhereOnlyAScriptIsSent) {
    EXPECT_EQ(choose("/nfs2/work", "python -k key.pem train.py"),
              "/local|python -k key.pem train.py|train.py=local");
    EXPECT_EQ(choose("/nfs2/work", "../tool train.py"), "/local|./tool train.py|tool=#!/bin/sh");
    EXPECT_EQ(choose("/nfs2/work", "/bin/sh ROOT/home/me/train.py"), "/local|/bin/sh ROOT/home/me/train.py|");
    shows(choose("/nfs2/work", "./a.out"), "cannot be sent");
}

model::StreamFrame log_frame(int file, int64_t start, const std::string& data) {
    model::StreamFrame frame;
    frame.set_file(fmt::format("alloc/logs/main.stdout.{}", file));
    frame.set_offset(start + static_cast<int64_t>(data.size()));
    frame.set_data(data);
    return frame;
}

TEST(LogCursor, DropsWhatAResumedStreamRepeats) {
    LogCursor cursor;
    EXPECT_EQ(cursor.take(log_frame(0, 0, "abcd")), "abcd");
    EXPECT_EQ(cursor.take(log_frame(1, 0, "ef")), "ef");
    EXPECT_EQ(cursor.resume(), 2);
    EXPECT_EQ(cursor.take(log_frame(0, 2, "cd")), "");
    EXPECT_EQ(cursor.take(log_frame(1, 0, "efg")), "g");
    EXPECT_TRUE(cursor.is_at_end_of(log_frame(1, 2, "g")));
    EXPECT_FALSE(cursor.is_at_end_of(log_frame(2, 2, "g")));
    EXPECT_FALSE(cursor.has_gap());
    cursor.resume();
    EXPECT_EQ(cursor.take(log_frame(2, 3, "z")), "z") << "file 1 has been removed";
    EXPECT_TRUE(cursor.has_gap());
}

}  // namespace
}  // namespace drover::cli
