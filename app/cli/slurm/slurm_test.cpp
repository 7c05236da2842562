// SPDX-License-Identifier: Apache-2.0
// The rules of Slurm's commands. tests/e2e/slurm compares the commands themselves with Slurm.
#include <gmock/gmock.h>
#include <sys/socket.h>

#include <future>
#include <numeric>
#include <random>
#include <set>

#include "base/file_pattern.h"
#include "base/files.h"
#include "base/number_list.h"
#include "base/sys/session_link.h"
#include "cli/slurm/columns.h"
#include "cli/slurm/job_fields.h"
#include "cli/slurm/pmi_server.h"
#include "cli/slurm/step_channel.h"
#include "cli/slurm/step_plan.h"
#include "cli/submit/node_offer.h"

namespace drover::cli::slurm {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

Options parsed(const std::string& command, const std::string& line) {
    Options options(command);
    const auto rest = options.parse(split(line, ' '));
    EXPECT_TRUE(rest) << rest.error().message();
    return options;
}

TEST(SlurmOptions, DirectivesEndAtTheFirstCommand) {
    Options options("sbatch");
    ASSERT_TRUE(options.parse_directives(
        "#!/bin/sh\n\n#SBATCH -J 'a #b' --mem 1G # -c 9\n##SBATCH -N2\ntrue\n#SBATCH -c4\n"));
    options.override_with(parsed("sbatch", "--mem-per-c=2G"));
    EXPECT_EQ(options.text("job-name"), "a #b");
    EXPECT_EQ(options.text("mem-per-cpu"), "2G");
    EXPECT_FALSE(options.has("mem") || options.has("nodes") || options.has("cpus-per-task"));
    EXPECT_THAT(options.parse_directives("#!/bin/sh\n#SBATCH --typo").error().message(),
                HasSubstr("line 2: unrecognized option '--typo'"));
}

TEST(SlurmOptions, EachHasOneRowAndNoneIsDroppedSilently) {
    for (const std::string command : {"sbatch", "srun", "salloc", "squeue", "sacct", "scancel", "sinfo"}) {
        std::set<std::string> seen;
        for (const auto& row : option_table()) {
            if (!row_applies(row, command)) continue;
            for (const auto& spelling : split(join(option_spellings(row), " "), ' ')) {
                EXPECT_TRUE(seen.insert(spelling).second) << command << " " << spelling;
                if (row.handling == Handling::Applied) continue;
                const auto warnings = parsed(command, spelling + " 1").review(true);
                const bool is_refused = row.handling == Handling::Refused || spelling == "--container-image";
                EXPECT_TRUE(is_refused ? !warnings : warnings.value().size() == 1) << spelling;
            }
        }
    }
}

TEST(SlurmFields, ThoseThatDroverLacksAreEmptyAndTyposAreRefused) {
    FieldReader reader(FieldStyle::Queue);
    for (const char* name : {"qos", "AveDiskRead", "tres-per-job", "y"})
        EXPECT_EQ(find_job_field(name).value().read(reader, {}), "") << name;
    EXPECT_EQ(find_job_field("E").value().queue_heading, "DEPENDENCY");
    EXPECT_THAT(find_job_field("JobNaem").error().message(), HasSubstr("is unknown"));
}

TEST(SlurmOptions, ListsAndPatterns) {
    EXPECT_THAT(expand_host_list("r[1-2]n[09-10],x").value(),
                ElementsAre("r1n09", "r1n10", "r2n09", "r2n10", "x"));
    for (const char* bad : {"a[1", "a[]", "a[2-1]", "a[1-999][1-999]"})
        EXPECT_FALSE(expand_host_list(bad)) << bad;
    EXPECT_EQ(expand_file_pattern("%3j-%3x-%%j-%q%", {{'j', "7"}, {'x', "%j"}}), "007-%j-%j-%q%");
    std::mt19937 random(1);
    for (int round = 0; round < 500; ++round) {
        std::vector<int64_t> numbers = {round};
        while (random() % 10 != 0) numbers.push_back(numbers.back() + 1 + static_cast<int64_t>(random() % 3));
        EXPECT_EQ(parse_number_list(format_number_list(numbers)), numbers);
    }
}

TEST(SlurmShape, AJobGetsAtLeastWhatItAsksFor) {
    std::mt19937 random(2);
    const std::vector<NodeSize> nodes(4, {16, 4});
    for (int round = 0; round < 500; ++round) {
        std::string line = "-Q";
        for (const char* option : {"-N", "-n", "-c", "-G", "--ntasks-per-node=", "--gres=gpu:a100:",
                                   "--gpus-per-task=", "--cpus-per-gpu="})
            if (random() % 3 == 0) line += fmt::format(" {}{}", option, 1 + random() % 9);
        SCOPED_TRACE(line);
        const auto counts = read_counts(parsed("sbatch", line));
        if (!counts) continue;
        const auto [tasks, node] = shape_job(*counts, nodes).value();
        EXPECT_TRUE(counts->tasks == 0 || std::reduce(tasks.begin(), tasks.end()) == counts->tasks);
        EXPECT_GE(node.gpus * std::ssize(tasks), counts->gpus);
        EXPECT_GE(node.gpus, std::max(counts->gpus_per_node, tasks[0] * counts->gpus_per_task));
        EXPECT_GE(node.cpus, std::max(tasks[0] * counts->cpus_per_task, node.gpus * counts->cpus_per_gpu));
    }
    EXPECT_THAT(shape_job(read_counts(parsed("sbatch", "-n40")).value(), nodes).value().tasks,
                ElementsAre(14, 13, 13));
}

TEST(SlurmShape, AnExclusiveJobOnUnequalNodesGetsTheSmallestOnesSize) {
    cluster::NodeSizesResponse response;
    for (const int64_t cores : {32, 64, 128}) {
        auto& size = *response.add_sizes();
        size.set_nodes(1);
        size.set_cores(cores);
        size.set_reservable_cores(cores);
        size.set_gpus(8);
        size.set_memory_mb(cores * 1000);
    }
    const NodeOffer offer(response);
    RunSpec spec;
    spec.nodes = 2;
    EXPECT_FALSE(offer.take_whole_nodes(spec));
    ASSERT_TRUE(offer.take_smallest_whole_node(spec));
    EXPECT_THAT((std::array{spec.cores, spec.gpus, spec.memory_mb}), ElementsAre(64, 8, 64'000));
    spec.nodes = 4;
    EXPECT_FALSE(offer.take_smallest_whole_node(spec));
}

TEST(SlurmOptions, DatesAndAccountsHaveSeveralSpellings) {
    const auto expected = parse_slurm_date("2027-01-02", Tense::Past);
    ASSERT_TRUE(expected);
    for (const char* text : {"010227", "01/02/27", "01.02.27", "01/02/27-00:00"})
        EXPECT_EQ(parse_slurm_date(text, Tense::Past), expected) << text;
    EXPECT_EQ(namespace_of_account("m3562_g.a"), "m3562-g-a");
}

TEST(SlurmShape, OnlyASegmentMakesAJobWaitForATopology) {
    const auto topology = [](const std::string& line) {
        auto options = parsed("sbatch", line);
        options.parse_variables({{"SBATCH_SEGMENT", "4"}});
        const auto read = read_topology(options, 4);
        return read ? read->required + "|" + read->preferred : read.error().message();
    };
    EXPECT_EQ(topology("--segment=4"), "attr.gpu.nvlink_domain|");
    EXPECT_EQ(topology("--segment=1"), "|");
    EXPECT_EQ(topology("--switches=1@24:00:00"), "|meta.rack");
    EXPECT_EQ(topology("--switches=anything"), "|meta.rack");
    EXPECT_THAT(topology("--segment=2"), HasSubstr("the number of nodes, 4, or 1"));
    EXPECT_THAT(topology("--segment=x"), HasSubstr("--segment"));
}

TEST(SlurmSteps, ParallelStepsShareNoGpuAndWaitForEachOther) {
    const init::Entries job = {
        {"SLURM_JOB_NODELIST", "a,b"}, {"SLURM_CPUS_ON_NODE", "8"}, {"SLURM_GPUS_ON_NODE", "2"}};
    const auto path = fmt::format("{}/steps-{}", ::testing::TempDir(), ::getpid());
    const auto plan = [&](const std::string& line) {
        return plan_step(read_step_request(parsed("srun", line), job, job).value(), path).value();
    };
    std::map<std::pair<size_t, int64_t>, StepPlan> steps;
    for (int i = 0; i < 4; ++i) {
        auto step = plan("-n1 --gres=gpu:1");
        const std::pair place(step.nodes.at(0).position, step.nodes[0].gpus.at(0));
        EXPECT_TRUE(steps.emplace(place, std::move(step)).second);
    }
    EXPECT_TRUE(plan("-n1 --gres=gpu:1").nodes.empty());
    EXPECT_EQ(plan("--overlap --gres=gpu:1").nodes.size(), 2u);
    steps.erase({1, 1});
    EXPECT_THAT(plan("-n1 --gres=gpu:1").nodes.at(0).gpus, ElementsAre(1));
    EXPECT_FALSE(read_step_request(parsed("srun", "-n17"), job, job));
    EXPECT_TRUE(remove_tree(path));
}

TEST(SlurmSteps, AChannelNeedsTheRunsKey) {
    std::signal(SIGPIPE, SIG_IGN);
    const auto key = new_step_key().value();
    for (const auto& offered : {key, new_step_key().value()}) {
        std::array<int, 2> ends{};
        ASSERT_EQ(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()), 0);
        StepChannel client{UniqueFd(ends[0])}, server{UniqueFd(ends[1])};
        auto accepted =
            std::async(std::launch::async, [&] { return server.secure(StepChannel::Side::Server, key); });
        EXPECT_EQ(client.secure(StepChannel::Side::Client, offered).has_value(), offered == key);
        EXPECT_EQ(accepted.get().has_value(), offered == key);
        const std::string data(1u << 20, 'x');
        client.send({FrameType::Input, 3, data});
        std::optional<Frame> frame;
        for (; !frame && server.is_open(); frame = server.receive()) {
            client.transfer();
            server.transfer();
        }
        EXPECT_EQ(frame && frame->data == data, offered == key);
    }
}

TEST(SlurmRows, ACollectedArrayListsAllItsValues) {
    model::Run run;
    run.set_number(10);
    run.set_max_concurrent(3);
    run.set_array_values("2-6:2");
    run.mutable_counts()->insert({{"succeeded", 2}, {"failed", 1}});
    auto& range = *run.add_indexes();
    range.set_first(1);
    range.set_last(1);
    range.set_status("failed");
    range.mutable_usage()->set_memory_kills(1);
    std::string text;
    for (const auto& row : rows_of(std::make_shared<model::Run>(run)))
        text += fmt::format("{} {} {};", row.id(), row.number(), row.state);
    EXPECT_EQ(text, "10_2 10 COMPLETED;10_4 11 OUT_OF_MEMORY;10_6 12 COMPLETED;");
}

TEST(SlurmReference, ThePageHasTheCurrentTables) {
    const std::string path = "docs/reference/slurm.md",
                      mark = "<!-- generated by app/cli/slurm/slurm_test.cpp -->\n";
    const auto page = read_file(path).value();
    auto wanted = page.substr(0, page.find(mark)) + mark +
                  "\n| commands | options | handling | note |\n|---|---|---|---|\n";
    for (const auto& row : option_table())
        wanted += fmt::format("| {} | `{}` | {} | {} |\n", replace_all(row.commands, " ", ", "),
                              join(option_spellings(row), "`, `"), handling_name(row.handling),
                              replace_all(row.note, "|", "\\|"));
    wanted +=
        "\n## Fields\n\n`sacct --format` and `squeue --Format` take these names, and `squeue --format` the "
        "letters.\nSlurm's other fields are accepted and have no value, here and in `sinfo`.\n\n";
    for (const auto& field : job_fields())
        wanted += fmt::format("`{}`{}\n", field.names, &field == &job_fields().back() ? '.' : ',');
    if (std::getenv("DROVER_GOLDEN_REWRITE") != nullptr)
        EXPECT_TRUE(write_file(path, wanted, 0644));
    else
        EXPECT_EQ(page, wanted) << "regenerate: DROVER_GOLDEN_REWRITE=1 ctest --preset release -R cli_submit";
}

TEST(SlurmSteps, TasksSeeTheGpusOfTheirBinding) {
    const init::Entries job = {
        {"SLURM_JOB_NODELIST", "a"}, {"SLURM_CPUS_ON_NODE", "8"}, {"SLURM_GPUS_ON_NODE", "2"}};
    const auto second_task = [&](const std::string& line) {
        return gpus_of_task(read_step_request(parsed("srun", line), job, job).value(), {0, 1}, 1);
    };
    EXPECT_THAT(second_task("-n2 --gpus-per-task=1"), ElementsAre(1));
    EXPECT_THAT(second_task("-n2 --gpus-per-task=1 --gpu-bind=none"), ElementsAre(0, 1));
    EXPECT_THAT(second_task("-n2 --ntasks-per-gpu=1"), ElementsAre(1));
    EXPECT_THAT(second_task("-n4 --gpu-bind=verbose,single:2"), ElementsAre(0));
    EXPECT_THAT(second_task("-n2 --gpu-bind=map_gpu:1,0"), ElementsAre(0));
}

TEST(SlurmPmi, RanksExchangeKeysAndNeverWaitForOneThatHasEnded) {
    PmiServer pmi({2, 1});
    const auto ask = [&](uint32_t rank, const std::string& bytes) {
        std::string text;
        for (const auto& reply : pmi.receive(rank, bytes).value())
            text += fmt::format("{} {}", reply.rank, reply.line);
        return text;
    };
    EXPECT_THAT(ask(0, "cmd=get kvsname=step key=PMI_process_mapping\n"),
                HasSubstr("value=(vector,(0,1,2),(1,1,1))\n"));
    EXPECT_EQ(ask(2, "cmd=put kvsname=step key=k va"), "");
    EXPECT_THAT(ask(2, "lue=a=b\ncmd=barrier_in\n"), HasSubstr("2 cmd=put_result rc=0"));
    EXPECT_EQ(ask(0, "cmd=barrier_in\n"), "");
    EXPECT_EQ(ask(1, "cmd=barrier_in\n"), "0 cmd=barrier_out\n1 cmd=barrier_out\n2 cmd=barrier_out\n");
    EXPECT_THAT(ask(1, "cmd=get kvsname=step key=k\n"), HasSubstr("value=a=b\n"));
    EXPECT_TRUE(pmi.note_exit(1));
    EXPECT_THAT(pmi.receive(0, "cmd=barrier_in\n").error().message(), HasSubstr("task 1 has ended"));
}

TEST(SlurmRows, ALargeRecordGivesNoStateRatherThanAFalseOne) {
    model::Run run;
    run.set_max_concurrent(4);
    run.set_status("failed");
    run.set_start_time(kSecond);
    run.set_finish_time(kMinute);
    run.mutable_counts()->insert({{"succeeded", 2}, {"failed", 2}});
    auto& listed = *run.add_indexes();
    listed.set_first(1);
    listed.set_last(1);
    listed.set_status("failed");
    listed.set_attempts(1);
    std::vector<std::string> cells;
    FieldReader reader(FieldStyle::Accounting);
    for (const auto& row : rows_of(std::make_shared<model::Run>(run)))
        cells.push_back(std::string(row.state) + "|" + find_job_field("Elapsed")->read(reader, row));
    EXPECT_THAT(cells, ElementsAre("COMPLETED|", "FAILED|", "|", "|"));
}

TEST(SessionLink, DeliversEachByteOnceWhereverConnectionsBreak) {
    for (unsigned seed = 0; seed < 200; ++seed) {
        std::mt19937 random(seed);
        init::SessionLink sender, receiver;
        std::string sent, received, forth, back;
        const auto carry = [&](std::string& wire) {
            const auto piece = wire.substr(0, random() % 60);
            wire.erase(0, piece.size());
            return piece;
        };
        for (int step = 0; step < 300 || sender.unconfirmed_bytes() > 0; ++step) {
            ASSERT_LT(step, 10'000) << "seed " << seed;
            if (step < 300 && random() % 3 == 0) {
                sent += std::to_string(step);
                sender.send(init::SessionFrame::Type::Output, std::to_string(step));
            }
            if (step < 300 && random() % 20 == 0) {
                forth = back = "";
                sender.reconnect();
                receiver.reconnect();
            }
            for (const auto& frame : receiver.receive(carry(forth += sender.take_bytes()))) {
                received += frame.data;
                receiver.confirm(frame);
            }
            sender.receive(carry(back += receiver.take_bytes()));
        }
        ASSERT_EQ(received, sent) << "seed " << seed;
    }
}

}  // namespace
}  // namespace drover::cli::slurm
