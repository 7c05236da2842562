// SPDX-License-Identifier: Apache-2.0
// `top`: shows the resource usage of running tasks. Servers do not track usage, so it queries each
// allocation's node.
#include <unistd.h>

#include <atomic>
#include <mutex>
#include <set>
#include <thread>

#include "cli/framework/exec_terminal.h"
#include "cli/framework/follow.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/output/hardware_text.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr size_t kTopThreads = 8;
constexpr int64_t kTopTimeoutMs = 5'000;

struct TopTask {
    const model::AllocationListStub* alloc = nullptr;
    std::string name;
    double percent = 0, mhz = 0;
    uint64_t bytes = 0;
    std::pair<std::string, std::string> gpu;  // see gpu_usage_summary()
};

// Fetches the usage of all allocations once, in parallel.
class UsagePoll {
 public:
    UsagePoll(const std::vector<model::AllocationListStub>& allocs, api::ClientOptions options)
        : allocs_(allocs) {
        options.connect_timeout_ms = options.read_timeout_ms = kTopTimeoutMs;
        std::vector<std::thread> threads;
        for (size_t i = 0; i < std::min(kTopThreads, allocs.size()); ++i)
            threads.emplace_back([&] { work(options); });
        for (auto& thread : threads) thread.join();
    }

    std::vector<TopTask> tasks;
    size_t failed = 0;
    std::string first_error;

 private:
    void work(const api::ClientOptions& options) {
        auto client = api::Client::create(options);
        for (size_t i = next_++; i < allocs_.size(); i = next_++) {
            const auto& alloc = allocs_[i];
            std::unique_lock lock(mutex_);
            if (!client || slow_nodes_.contains(alloc.node_id())) {
                ++failed;
                continue;
            }
            lock.unlock();
            const int64_t began = mono_now();
            model::AllocResourceUsage usage;
            const auto got = client->get_message(fmt::format("/v1/client/allocation/{}/stats", alloc.id()),
                                                 usage, {{"namespace", alloc.namespace_()}});
            lock.lock();
            if (got) {
                for (const auto& [name, used] : usage.tasks()) add(alloc, name, used.resource_usage());
                continue;
            }
            ++failed;
            if (first_error.empty())
                first_error = fmt::format("node {}: {}", alloc.node_name(), got.error().message());
            // Skip an unresponsive node instead of timing out once per allocation.
            if (mono_now() - began > kSecond) slow_nodes_.insert(alloc.node_id());
        }
    }
    void add(const model::AllocationListStub& alloc, const std::string& name,
             const model::ResourceUsage& used) {
        const auto& memory = used.memory_stats();  // prefer RSS, as `alloc status` does
        const bool has_rss = std::count(memory.measured().begin(), memory.measured().end(), "RSS") > 0;
        tasks.push_back({&alloc, name, used.cpu_stats().percent(), used.cpu_stats().total_ticks(),
                         has_rss ? memory.rss() : memory.usage(), gpu_usage_summary(used.device_stats())});
    }

    const std::vector<model::AllocationListStub>& allocs_;
    std::atomic<size_t> next_ = 0;
    std::mutex mutex_;
    std::set<std::string> slow_nodes_;
};

Result<std::vector<model::AllocationListStub>> top_allocs(const Invocation& in, api::Client& client) {
    api::QueryParams query = {
        {"resources", "true"}, {"task_states", "false"}, {"filter", "ClientStatus == \"running\""}};
    if (client.options().namespace_name.empty()) query.emplace_back("namespace", "*");
    DROVER_TRY(auto allocs, get_list<model::AllocationListStub>(client, "/v1/allocations", query));
    const auto job = in.text("job"), node = in.text("node");
    std::erase_if(allocs, [&](const model::AllocationListStub& alloc) {
        return (!job.empty() && alloc.job_id() != job) ||
               (alloc.node_name() != node && !alloc.node_id().starts_with(node));
    });
    return allocs;
}

void sort_top(std::vector<TopTask>& tasks, const std::string& by) {
    std::sort(tasks.begin(), tasks.end(), [&](const TopTask& a, const TopTask& b) {
        if (by == "cpu" && a.percent != b.percent) return a.percent > b.percent;
        if (by != "name" && a.bytes != b.bytes) return a.bytes > b.bytes;
        return std::tie(a.alloc->job_id(), a.name, a.alloc->id()) <
               std::tie(b.alloc->job_id(), b.name, b.alloc->id());
    });
}

std::string top_text(const Invocation& in, const std::vector<TopTask>& tasks, size_t shown) {
    std::vector<Row> rows = {{"Alloc ID", "Namespace", "Job", "Task", "Node", "CPU %", "CPU", "Memory"}};
    const bool has_gpus = std::ranges::any_of(
        tasks, [](const TopTask& task) { return task.gpu.first != "-" || task.gpu.second != "-"; });
    if (has_gpus) rows[0].insert(rows[0].end(), {"GPU %", "GPU Memory"});
    double mhz = 0;
    uint64_t bytes = 0;
    std::set<std::string_view> nodes;
    for (const auto& task : tasks) {
        const auto& alloc = *task.alloc;
        mhz += task.mhz;
        bytes += task.bytes;
        nodes.insert(alloc.node_id());
        if (rows.size() > shown) continue;
        const auto& all = alloc.allocated_resources().tasks();
        const auto& reserved =
            all.contains(task.name) ? all.at(task.name) : model::AllocatedTaskResources::default_instance();
        rows.push_back(
            {limit_id(alloc.id(), id_length(in)), alloc.namespace_(), alloc.job_id(), task.name,
             alloc.node_name(), fmt::format("{:.1f}", task.percent),
             fmt::format("{:.0f}/{} MHz", task.mhz, reserved.cpu().cpu_shares()),
             fmt::format("{}/{}", format_bytes(task.bytes),
                         format_bytes(static_cast<uint64_t>(reserved.memory().memory_mb()) << 20))});
        if (has_gpus) rows.back().insert(rows.back().end(), {task.gpu.first, task.gpu.second});
    }
    return fmt::format("Tasks: {}, nodes: {}, CPU: {:.0f} MHz, memory: {}\n\n{}", tasks.size(), nodes.size(),
                       mhz, format_bytes(bytes), table(rows));
}

// Fits the table to the window, because lines that scroll off the top cannot be redrawn.
std::string top_screen(const Invocation& in, const std::vector<TopTask>& tasks, size_t shown,
                       const std::string& note) {
    const auto window = window_size(STDOUT_FILENO);
    const size_t height = window && window->rows > 0 ? static_cast<size_t>(window->rows) : 24;
    for (shown = std::min({shown, height, tasks.size()});; --shown) {
        auto text = top_text(in, tasks, shown) + (note.empty() ? "" : "\n" + note);
        if (shown <= 1 || terminal_rows(text, in.io.columns()) < height) return text;
    }
}

int top(Invocation& in) {
    const auto by = in.text("sort");
    if (by != "cpu" && by != "memory" && by != "name")
        return fail(in, "-sort: expected cpu, memory or name, found {}", quoted(by));
    if (in.given("n") && in.number("n") < 1) return fail(in, "-n must be at least 1, found {}", in.text("n"));
    if (in.number("interval") < 100 * kMillisecond)
        return fail(in, "-interval must be at least 100ms, found {}", in.text("interval"));
    auto client = make_client(in);
    if (!client) return kExitError;
    const size_t shown = in.given("n") ? static_cast<size_t>(in.number("n")) : SIZE_MAX;
    BlockPrinter screen(in.io, "");
    for (bool first = true;; first = false) {
        const auto fetch = [&] { return top_allocs(in, *client); };
        const auto allocs = first ? fetch() : retry_while_unavailable(fetch);
        if (!allocs) return fail(in, "Error querying allocations: {}", allocs.error());
        UsagePoll round(*allocs, client->options());
        sort_top(round.tasks, by);
        const auto note = round.failed == 0 ? ""
                                            : fmt::format("No usage data for {} of {} allocations; {}",
                                                          round.failed, allocs->size(), round.first_error);
        if (in.on("once") || !in.io.columns) {
            in.io.line(top_text(in, round.tasks, shown));
            if (!note.empty()) in.io.warn_line(note);
            return !note.empty() && round.tasks.empty() ? kExitError : kExitOk;
        }
        screen.print(top_screen(in, round.tasks, shown, note));
        std::this_thread::sleep_for(std::chrono::nanoseconds(in.number("interval")));
    }
}

}  // namespace

std::vector<Command> top_commands() {
    return {
        {.name = "top",
         .synopsis = "Shows the CPU, memory and GPU usage of running tasks",
         .usage = "[options]",
         .description =
             "Lists used and reserved resources for all nodes, and for all namespaces unless one is "
             "selected. On a terminal, the list refreshes until interrupted; otherwise it is printed once.",
         .flags = {{"sort", kText, "The sort order: cpu, memory or name.", "cpu"},
                   {"n", kInt, "The maximum number of tasks to show. Default: all that fit the terminal."},
                   {"interval", kDuration, "The time between refreshes.", "2s"},
                   {"once", kBool, "Print the list once, even on a terminal."},
                   {"job", kText, "Show only this job's tasks."},
                   {"node", kText, "Show only tasks on the node with this name or ID prefix."},
                   kVerbose},
         .run = top},
    };
}

}  // namespace drover::cli
