// SPDX-License-Identifier: Apache-2.0
// Simulates a month of GPU requests on 32 machines with eight GPUs each, placed by drover's scheduler, by
// Nomad's rule and by first fit. Prints a table, and plots the wait times of eight-GPU requests.
//
// Usage: drover-bench-gpu-month [MONTHS [LOAD [PICTURE.svg]]]
//
// LOAD is the requested percentage of total GPU time. Months vary more than the rules do, so many seeds are
// aggregated and the table gives standard errors.
//
// The workload is synthetic, shaped after studies of public traces (Microsoft's Philly, SenseTime's Helios,
// Alibaba's PAI): most requests need one GPU, durations range from seconds to days, larger requests run
// longer, and more arrive during the day.
#include <bit>
#include <cmath>
#include <list>
#include <numbers>

#include "base/files.h"
#include "base/strings.h"
#include "proto/raft/command.pb.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/scheduler/place.h"
#include "server-lite/sim/machine.h"
#include "server-lite/testing/testing.h"

using namespace drover;
using namespace drover::server;

namespace {

constexpr int kNodes = 32, kGpus = 8;
constexpr model::Comparable kNode{.cpu = 96 * 2500, .memory_mb = 1'000'000};
constexpr double kDay = 24 * 60, kMonth = 30 * kDay;  // minutes
constexpr double kWaitMax = 12 * 60;                  // a request is abandoned after this many minutes

struct Request {
    double arrives, duration;
    int gpus;
    model::Comparable need;
};

std::vector<Request> month_of_requests(uint64_t seed, double load) {
    Seeded seeded(seed);
    const auto uniform = [&] { return (static_cast<double>(seeded.below(1ull << 53)) + 0.5) / 0x1p53; };
    const auto wave = [](double turns) { return std::cos(2 * std::numbers::pi * turns); };
    std::vector<Request> out;
    for (double requested = 0; requested < load * kNodes * kGpus * kMonth;) {
        const double arrives = uniform() * kMonth, size = uniform();
        if (uniform() > 0.75 + 0.25 * wave(arrives / kDay)) continue;
        const int gpus = size < 0.7 ? 1 : size < 0.8 ? 2 : size < 0.9 ? 4 : 8;
        const double radius = std::sqrt(-2 * std::log(uniform())), normal = radius * wave(uniform());
        const double duration = std::min(7 * kDay, 20 * std::sqrt(gpus) * std::exp(1.8 * normal));
        // A request for a share of a node's GPUs also needs 25% to 100% of that share of its CPU and memory.
        const auto part = [&](int64_t whole) {
            return static_cast<int64_t>((0.25 + 0.75 * uniform()) * gpus / kGpus *
                                        static_cast<double>(whole));
        };
        out.push_back(
            {arrives, duration, gpus, {.cpu = part(kNode.cpu), .memory_mb = part(kNode.memory_mb)}});
        requested += gpus * duration;
    }
    std::ranges::sort(out, {}, &Request::arrives);
    return out;
}

struct Machine {
    int gpus = 0;
    model::Comparable used;

    model::Comparable with(const Request& request) const {
        auto out = used;
        out.add(request.need);
        return out;
    }
    bool fits(const Request& request) const {
        return gpus + request.gpus <= kGpus && kNode.exhausted_by(with(request)).empty();
    }
};
using Machines = std::array<Machine, kNodes>;

// A placement strategy. place() is called only if some machine has capacity.
struct Rule {
    virtual ~Rule() = default;
    virtual size_t place(const Request& request, const Machines& machines, double now) = 0;
    virtual void ended(const Request&) {}
};

struct FirstFit : Rule {
    size_t place(const Request& request, const Machines& machines, double) override {
        return static_cast<size_t>(
            std::ranges::find_if(machines, [&](const Machine& one) { return one.fits(request); }) -
            machines.begin());
    }
};

// Bin-packs by CPU and memory over a random sample of feasible nodes; GPUs do not affect the score. Nomad
// samples log2(nodes) for service jobs and two for batch jobs.
struct NomadsRule : Rule {
    explicit NomadsRule(size_t nodes) : sample_size(nodes) {}
    size_t place(const Request& request, const Machines& machines, double) override {
        std::vector<size_t> fitting;
        for (size_t at = 0; at < kNodes; ++at)
            if (machines[at].fits(request)) fitting.push_back(at);
        for (size_t i = fitting.size(); i > 1; --i) std::swap(fitting[i - 1], fitting[seeded.below(i)]);
        fitting.resize(std::min(fitting.size(), sample_size));
        return std::ranges::max(
            fitting, {}, [&](size_t at) { return model::score_binpack(kNode, machines[at].with(request)); });
    }
    size_t sample_size;
    Seeded seeded{1};
};

class DroversRule : public Rule {
 public:
    DroversRule() {
        for (int i = 0; i < kNodes; ++i) {
            cmd::Command command;
            auto& node = *command.mutable_node_upsert()->mutable_node() =
                sim::simulated_node(system_runtime(), "", 96, 2500, kNode.memory_mb);
            node.set_id(std::to_string(i));
            sim::add_simulated_driver(node, "mock");
            sim::add_simulated_gpus(node, kGpus);
            Changes unused;
            DROVER_ASSERT(apply_command(state_, state_.index + 1, std::move(command), unused).has_value());
        }
        job_.set_node_pool("default");
        job_.set_datacenters(0, "*");
        resources().add_devices()->set_name("nvidia/gpu");
    }

    size_t place(const Request& request, const Machines&, double now) override {
        const int64_t now_ns = 1 + static_cast<int64_t>(now * kMinute);
        resources().set_cpu(request.need.cpu);
        resources().set_memory_mb(request.need.memory_mb);
        resources().mutable_devices(0)->set_count(static_cast<uint64_t>(request.gpus));
        model::AllocationMetric metric;
        const auto option =
            Placer(state_, job_, seeded_, false, now_ns).select({&job_.task_groups(0), {}, "", ""}, metric);
        DROVER_ASSERT(option.has_value());
        auto& alloc = running_[&request];
        alloc.set_create_time(now_ns);
        alloc.set_node_id(option->node->id());
        *alloc.mutable_allocated_resources() = option->resources;
        count(alloc, add_usage);
        return parse_uint(alloc.node_id()).value_or(0);
    }
    void ended(const Request& request) override {
        count(running_.extract(&request).mapped(), subtract_usage);
    }

 private:
    model::Resources& resources() {
        return *job_.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources();
    }
    void count(const model::Allocation& alloc, void (*change)(NodeUsage&, const model::Allocation&)) {
        auto usage = state_.usage_of(alloc.node_id());
        change(usage, alloc);
        state_.usage.set(alloc.node_id(), std::make_shared<const NodeUsage>(std::move(usage)));
    }

    State state_;
    model::Job job_ = testing::service_job("month", 1);
    Seeded seeded_{1};
    std::map<const Request*, model::Allocation> running_;
};

struct Waits {
    // Wait times in minutes, of all requests and of those for eight GPUs. An abandoned request counts as
    // `kWaitMax`.
    std::vector<double> all, of_eight;

    double placed() const {
        return static_cast<double>(of_eight.size() - std::ranges::count(of_eight, kWaitMax));
    }
    double p95() const {
        auto some = all;
        const auto at = some.begin() + std::ssize(some) * 95 / 100;
        std::ranges::nth_element(some, at);
        return *at;
    }
};

struct Row {
    const char *name, *colour;
    Waits waits = {};                           // across all months
    std::vector<double> placed = {}, p95 = {};  // one value per month

    void add(const Waits& month) {
        waits.all.insert(waits.all.end(), month.all.begin(), month.all.end());
        waits.of_eight.insert(waits.of_eight.end(), month.of_eight.begin(), month.of_eight.end());
        placed.push_back(month.placed());
        p95.push_back(month.p95());
    }
};

// Formats the mean of more[i] - less[i] and its standard error.
std::string lead(const std::vector<double>& more, const std::vector<double>& less) {
    const auto count = static_cast<double>(more.size());
    double mean = 0, squares = 0;
    for (size_t i = 0; i < more.size(); ++i) mean += (more[i] - less[i]) / count;
    for (size_t i = 0; i < more.size(); ++i) squares += std::pow(more[i] - less[i] - mean, 2);
    return fmt::format("{:.1f} ± {:.1f}", mean, std::sqrt(squares / (count - 1) / count));
}

// Places waiting requests as soon as they fit, oldest first.
Waits simulate(const std::vector<Request>& requests, Rule&& rule) {
    Waits out;
    Machines machines;
    std::multimap<double, std::pair<const Request*, size_t>> ends;
    std::list<const Request*> waiting;
    for (auto next = requests.begin(); next != requests.end() || !waiting.empty();) {
        const bool arrives = next != requests.end() && (ends.empty() || next->arrives < ends.begin()->first);
        const double now = arrives ? next->arrives : ends.begin()->first;
        if (arrives) {
            waiting.push_back(&*next++);
        } else {
            const auto [request, at] = ends.extract(ends.begin()).mapped();
            machines[at].gpus -= request->gpus;
            machines[at].used.subtract(request->need);
            rule.ended(*request);
        }
        waiting.remove_if([&](const Request* request) {
            const double waited = std::min(kWaitMax, now - request->arrives);
            if (waited < kWaitMax) {
                if (std::ranges::none_of(machines, [&](const Machine& one) { return one.fits(*request); }))
                    return false;
                const size_t at = rule.place(*request, machines, now);
                machines[at] = {machines[at].gpus + request->gpus, machines[at].with(*request)};
                ends.emplace(now + request->duration, std::pair(request, at));
            }
            out.all.push_back(waited);
            if (request->gpus == kGpus) out.of_eight.push_back(waited);
            return true;
        });
    }
    return out;
}

// Plots the fraction of eight-GPU requests that are still waiting after each length of time. The scale is
// logarithmic, from 1 to 0.001, because the placement rules differ only in the longest waits.
std::string curve(const Row& row, int line) {
    const auto& waits = row.waits.of_eight;
    std::string points;
    for (double minutes = 0; minutes <= kWaitMax; minutes += 5) {
        const auto longer =
            std::ranges::count_if(waits, [&](double wait) { return wait > minutes || wait == kWaitMax; });
        const double part = static_cast<double>(longer) / static_cast<double>(waits.size());
        if (part >= 1e-3)
            points += fmt::format("{:.0f},{:.1f} ", 60 + minutes * 0.75, 40 - 80 * std::log10(part));
    }
    return fmt::format(
        "<polyline fill='none' stroke='{0}' stroke-width='2' points='{1}'/>\n<text x='80' y='{2}' "
        "fill='{0}'>{3}</text>\n",
        row.colour, points, 218 + 18 * line, row.name);
}

std::string picture(const std::string& curves) {
    std::string grid;
    for (int step = 0; step <= 3; ++step)
        grid += fmt::format(
            "<path d='M60 {0}H600' stroke='#ddd'/><text x='52' y='{1}' text-anchor='end'>{2} %</text>"
            "<text x='{3}' y='300' text-anchor='middle'>{4} h</text>\n",
            40 + 80 * step, 44 + 80 * step, 100 / std::pow(10, step), 60 + 180 * step, 4 * step);
    return fmt::format(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 630 315' font-family='sans-serif' "
        "font-size='13'>\n"
        "<rect width='630' height='315' fill='white'/>\n"
        "<text x='60' y='22'>Requests for eight GPUs that still wait after so many "
        "hours</text>\n{}{}</svg>\n",
        grid, curves);
}

}  // namespace

int main(int argc, char** argv) {
    const uint64_t months = argc > 1 ? parse_uint(argv[1]).value_or(0) : 100;
    const uint64_t load = argc > 2 ? parse_uint(argv[2]).value_or(0) : 85;
    if (months < 2 || load < 10 || load > 100 || argc > 4)
        return fmt::print(
                   stderr,
                   "usage: drover-bench-gpu-month [MONTHS (2 or more) [LOAD (10 to 100) [PICTURE.svg]]]\n"),
               2;
    std::array rows{Row{"drover", "#0072b2"}, Row{"first fit", "#666"},
                    Row{"Nomad's rule for services", "#d55e00"},
                    Row{"Nomad's rule for batch jobs", "#e69f00"}};
    auto& [drovers, first, service, batch] = rows;
    for (uint64_t seed = 1; seed <= months; ++seed) {
        const auto requests = month_of_requests(seed, static_cast<double>(load) / 100);
        drovers.add(simulate(requests, DroversRule()));
        first.add(simulate(requests, FirstFit()));
        service.add(simulate(requests, NomadsRule(std::bit_width(kNodes - 1u))));
        batch.add(simulate(requests, NomadsRule(2)));
    }
    fmt::print("{} requests, {} of them for eight GPUs\n\n", first.waits.all.size(),
               first.waits.of_eight.size());
    fmt::print(
        "| rule | for eight: placed | given up | at once | 95th percentile of all waits "
        "| drover in a month: more placed | minutes less |\n|---|---|---|---|---|---|---|\n");
    std::string curves;
    int line = 0;
    for (const auto& row : rows) {
        const auto& eights = row.waits.of_eight;
        fmt::print("| {} | {:.0f} | {} | {} | {:.1f} min | {} | {} |\n", row.name, row.waits.placed(),
                   std::ranges::count(eights, kWaitMax), std::ranges::count(eights, 0), row.waits.p95(),
                   line == 0 ? "-" : lead(rows[0].placed, row.placed),
                   line == 0 ? "-" : lead(row.p95, rows[0].p95));
        curves += curve(row, line++);
    }
    if (const auto written = argc > 3 ? write_file(argv[3], picture(curves), 0644) : Status(); !written)
        return fmt::print(stderr, "{}\n", written.error().message()), 1;
    return 0;
}
