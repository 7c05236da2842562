// SPDX-License-Identifier: Apache-2.0
// Benchmarks the scheduler on one core: one evaluation of a service job on empty nodes, from snapshot to
// plan.
//
// Usage: drover-bench-scheduler [--nodes N] [--count N] [--groups N] [--gpus N] [--algorithm binpack|spread]
// [--spread rack] [--running N]
//
// --count is divided among the groups. With --gpus, each task requests N GPUs and each node has eight.
// With --running, each node has eight GPUs too, and N tasks with GPU shares of 64 sizes are placed first.
#include <cmath>
#include <random>

#include "base/strings.h"
#include "model/status.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/scheduler/place/feasible.h"
#include "server-lite/scheduler/scheduler.h"
#include "server-lite/testing/testing.h"
#include "simulator/machine.h"

using namespace drover;
using namespace drover::server;

namespace {

constexpr int kRounds = 7;
constexpr model::Comparable kAsk{.cpu = 500, .memory_mb = 256, .disk_mb = 150};

struct Workload {
    int64_t nodes = 1000, count = 1000, groups = 1, gpus = 0, running = 0;
    std::string algorithm = "binpack", spread;
};

std::optional<Workload> workload_of(std::span<char*> words) {
    Workload out;
    const std::map<std::string_view, int64_t*> numbers = {{"--nodes", &out.nodes},
                                                          {"--count", &out.count},
                                                          {"--groups", &out.groups},
                                                          {"--gpus", &out.gpus},
                                                          {"--running", &out.running}};
    if (words.size() % 2 != 0) return std::nullopt;
    for (size_t i = 0; i < words.size(); i += 2) {
        const std::string_view flag = words[i], value = words[i + 1];
        if (numbers.contains(flag) && parse_int(value) > 0)
            *numbers.at(flag) = parse_int(value).value_or(0);
        else if (flag == "--algorithm" && (value == "binpack" || value == "spread"))
            out.algorithm = value;
        else if (flag == "--spread" && value == "rack")
            out.spread = "${meta.rack}";
        else
            return std::nullopt;
    }
    return out;
}

model::Node node_of(int64_t number, int64_t gpus = 0) {
    auto node = sim::simulated_node(system_runtime(), fmt::format("node-{}", number), 4, 3500, 32000);
    sim::add_simulated_driver(node, "mock");
    sim::add_simulated_gpus(node, gpus);
    for (auto& group : *node.mutable_node_resources()->mutable_devices())
        group.mutable_sharing()->set_memory_mb(16'384);
    node.set_datacenter(fmt::format("dc-{}", number % 2 + 1));
    (*node.mutable_meta())["rack"] = fmt::format("r{}", number % 50);
    node.mutable_node_resources()->mutable_disk()->set_disk_mb(102'400);
    node.mutable_reserved_resources()->mutable_cpu()->set_cpu_shares(100);
    node.mutable_reserved_resources()->mutable_memory()->set_memory_mb(256);
    node.set_computed_class(computed_class(node));
    return node;
}

model::Job job_of(const Workload& load) {
    auto job = testing::service_job("bench", load.count / load.groups);
    job.set_namespace_("default");
    job.set_node_pool("default");
    job.set_priority(50);
    job.set_datacenters(0, "dc-*");
    auto& constraint = *job.add_constraints();
    constraint.set_l_target("${attr.kernel.name}");
    constraint.set_operand("=");
    constraint.set_r_target("linux");
    auto& group = *job.mutable_task_groups(0);
    group.mutable_ephemeral_disk()->set_size_mb(kAsk.disk_mb);
    group.mutable_tasks(0)->mutable_resources()->set_cpu(kAsk.cpu);
    group.mutable_tasks(0)->mutable_resources()->set_memory_mb(kAsk.memory_mb);
    if (load.gpus > 0) {
        auto& gpus = *group.mutable_tasks(0)->mutable_resources()->add_devices();
        gpus.set_name("nvidia/gpu");
        gpus.set_count(static_cast<uint64_t>(load.gpus));
    }
    if (!load.spread.empty()) {
        group.add_spreads()->set_attribute(load.spread);
        group.mutable_spreads(0)->set_weight(50);
    }
    for (int64_t i = 1; i < load.groups; ++i) {
        auto& another = *job.add_task_groups();
        another = group;
        another.set_name(fmt::format("g{}", i));
    }
    return job;
}

EvalPtr eval_of(const std::string& job_id) {
    const auto eval = std::make_shared<model::Evaluation>();
    eval->set_id(new_uuid());
    eval->set_namespace_("default");
    eval->set_job_id(job_id);
    eval->set_type(std::string(model::kJobTypeService));
    eval->set_triggered_by(std::string(model::kTriggerJobRegister));
    return eval;
}

// A job whose groups each request a different share of a GPU.
model::Job shares_job(int64_t count) {
    constexpr int kSizes = 64;
    Workload load;
    load.count = count;
    load.groups = kSizes;
    load.gpus = 1;
    auto job = job_of(load);
    job.set_id("shares");
    for (int i = 0; i < kSizes; ++i)
        job.mutable_task_groups(i)->mutable_tasks(0)->mutable_resources()->mutable_devices(0)->set_memory(
            fmt::format("{} MiB", (16 + i % 16) << (6 + i / 16)));
    return job;
}

StatePtr state_of(const Workload& load) {
    State state;
    const auto put = [&state](const auto& fill) {
        cmd::Command command;
        fill(command);
        Changes unused;
        DROVER_ASSERT(apply_command(state, state.index + 1, std::move(command), unused).has_value());
    };
    put([&](cmd::Command& c) {
        c.mutable_scheduler_config()->mutable_config()->set_scheduler_algorithm(load.algorithm);
    });
    for (int64_t i = 0; i < load.nodes; ++i)
        put([&](cmd::Command& c) {
            *c.mutable_node_upsert()->mutable_node() = node_of(i, load.gpus > 0 || load.running > 0 ? 8 : 0);
        });
    put([&](cmd::Command& c) { *c.mutable_job_upsert()->mutable_job() = job_of(load); });
    if (load.running > 0) {
        put([&](cmd::Command& c) { *c.mutable_job_upsert()->mutable_job() = shares_job(load.running); });
        put([&](cmd::Command& c) {
            *c.mutable_plan() =
                schedule({std::make_shared<const State>(state), eval_of("shares"), unix_now(), 0}).plan;
        });
        DROVER_ASSERT(!state.request_mix.empty());
    }
    return std::make_shared<const State>(std::move(state));
}

// Returns how many nodes the job would use if, as in Nomad, each placement picked the best of the next
// log2(nodes) feasible nodes. The nodes are identical, so their order does not matter.
int64_t nodes_used_by_sampling(const Workload& load) {
    const auto capacity = model::available(node_of(0));
    const auto sample = std::max<int64_t>(2, std::llround(std::ceil(std::log2(load.nodes))));
    std::vector<int64_t> held(static_cast<size_t>(load.nodes));
    size_t next = 0;
    for (int64_t placed = 0; placed < load.count; ++placed) {
        std::pair<double, int64_t*> best{-1, nullptr};
        for (int64_t seen = 0, scored = 0; seen < load.nodes && scored < sample; ++seen) {
            auto& here = held[next++ % held.size()];
            const model::Comparable used{.cpu = kAsk.cpu * (here + 1),
                                         .memory_mb = kAsk.memory_mb * (here + 1)};
            if (!capacity.exhausted_by(used).empty()) continue;
            double score =
                (load.algorithm == "spread" ? model::score_spread : model::score_binpack)(capacity, used);
            if (here > 0)
                score = (score - static_cast<double>(here + 1) / static_cast<double>(load.count)) / 2;
            if (++scored == 1 || score > best.first) best = {score, &here};
        }
        if (best.second) ++*best.second;
    }
    return load.nodes - std::ranges::count(held, 0);
}

}  // namespace

int main(int argc, char** argv) {
    const auto load = workload_of(std::span(argv, static_cast<size_t>(argc)).subspan(1));
    if (!load) {
        fmt::print(stderr,
                   "usage: drover-bench-scheduler [--nodes N] [--count N] [--groups N] [--gpus N] "
                   "[--algorithm binpack|spread] [--spread rack] [--running N]\n");
        return 2;
    }
    const auto state = state_of(*load);
    const auto eval = eval_of("bench");
    std::vector<double> seconds;
    std::set<std::string> used;
    int placed = 0;
    for (uint64_t round = 0; round < kRounds; ++round) {
        const int64_t start = mono_now();
        const auto decision = schedule({state, eval, unix_now(), round});
        seconds.push_back(static_cast<double>(mono_now() - start) / 1e9);
        placed = decision.plan.placements_size();
        used.clear();
        for (const auto& alloc : decision.plan.placements()) used.insert(alloc.node_id());
    }
    std::ranges::sort(seconds);
    fmt::print("{} placements in {:.1f} ms (median of {}): {:.0f}/s, on {} of {} nodes", placed,
               seconds[kRounds / 2] * 1e3, kRounds, placed / seconds[kRounds / 2], used.size(), load->nodes);
    if (load->groups == 1 && load->gpus == 0 && load->running == 0 && load->spread.empty())
        fmt::print("; by sampling on {}", nodes_used_by_sampling(*load));
    fmt::print("\n");
    return 0;
}
