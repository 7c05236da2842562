// SPDX-License-Identifier: Apache-2.0
// alloc status: one allocation with its tasks, their resources and their recent events.
#include "base/clock.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/output/hardware_text.h"
#include "cli/output/show.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int kEventsMax = 10;
constexpr uint64_t kMiB = 1u << 20;

class AllocView {
 public:
    AllocView(Invocation& in, const model::Allocation& alloc, const model::AllocResourceUsage* usage,
              const model::AllocChecks& checks, int64_t eligible_at)
        : in_(in), alloc_(alloc), usage_(usage), checks_(checks), eligible_at_(eligible_at) {}

    void show() {
        show_basics();
        if (in_.on("short")) return show_short();
        show_addresses();
        show_checks();
        for (const auto& [name, state] : tasks()) show_task(name, *state);
        if (verbose_ && alloc_.metrics().score_meta_data_size() > 0) {
            title("Placement Metrics");
            in_.io.line(metrics_text(alloc_.metrics(), true, "  "));
        }
    }

 private:
    void title(std::string_view text) { in_.io.line("\n" + in_.io.bold(text)); }
    std::string when(int64_t ns) const {
        return verbose_ ? format_time(ns) : relative_time(ns, in_.io.clock());
    }
    // In the order in which they run: what has a lifecycle hook first, its sidecars after the others.
    std::vector<std::pair<std::string, const model::TaskState*>> tasks() const {
        std::map<std::pair<int, std::string>, const model::TaskState*> sorted;
        for (const auto& [name, state] : alloc_.task_states()) {
            const auto* task = task_of(name);
            const bool hook = task && !task->lifecycle().hook().empty();
            sorted[{hook ? task->lifecycle().sidecar() : 2, name}] = &state;
        }
        std::vector<std::pair<std::string, const model::TaskState*>> out;
        for (const auto& [key, state] : sorted) out.emplace_back(key.second, state);
        return out;
    }
    const model::Task* task_of(const std::string& name) const {
        const auto* group = model::find_group(alloc_.job(), alloc_.task_group());
        return group ? model::find_task(*group, name) : nullptr;
    }
    std::string lifecycle_of(const std::string& name) const {
        const auto* task = task_of(name);
        if (!task || task->lifecycle().hook().empty()) return "main";
        return task->lifecycle().hook() + (task->lifecycle().sidecar() ? " sidecar" : "");
    }
    void show_basics();
    void show_short();
    std::string reschedules() const;
    void show_addresses();
    void show_checks();
    void show_task(const std::string& name, const model::TaskState& state);
    void show_resources(const std::string& name);
    void show_volumes(const std::string& name);
    void show_detailed_stats(const model::ResourceUsage& usage);
    void show_events(const model::TaskState& state);

    Invocation& in_;
    const model::Allocation& alloc_;
    const model::AllocResourceUsage* usage_;
    const model::AllocChecks& checks_;
    const int64_t eligible_at_;  // when it may be rescheduled; 0: not known
    const size_t length_ = id_length(in_);
    const bool verbose_ = length_ == kFullId;
};

std::string deployment_health(const model::Allocation& alloc) {
    if (!alloc.has_deployment_status() || !alloc.deployment_status().has_healthy()) return "unset";
    return alloc.deployment_status().healthy() ? "healthy" : "unhealthy";
}

void AllocView::show_basics() {
    if (in_.on("short")) {
        in_.io.line(key_values({{"ID", alloc_.id()},
                                {"Name", alloc_.name()},
                                {"Created", when(alloc_.create_time())},
                                {"Modified", when(alloc_.modify_time())}}));
        return;
    }
    KeyValues pairs = {{"ID", alloc_.id()},
                       {"Eval ID", limit_id(alloc_.eval_id(), length_)},
                       {"Name", alloc_.name()},
                       {"Node ID", limit_id(alloc_.node_id(), length_)},
                       {"Node Name", alloc_.node_name()},
                       {"Job ID", alloc_.job_id()},
                       {"Job Version", std::to_string(alloc_.job().version())},
                       {"Client Status", alloc_.client_status()},
                       {"Client Description", alloc_.client_description()},
                       {"Desired Status", alloc_.desired_status()},
                       {"Desired Description", alloc_.desired_description()},
                       {"Created", when(alloc_.create_time())},
                       {"Modified", when(alloc_.modify_time())}};
    if (!alloc_.deployment_id().empty()) {
        pairs.emplace_back("Deployment ID", limit_id(alloc_.deployment_id(), length_));
        pairs.emplace_back("Deployment Health", deployment_health(alloc_));
        if (alloc_.deployment_status().canary()) pairs.emplace_back("Canary", "true");
    }
    if (auto text = reschedules(); !text.empty()) pairs.emplace_back("Reschedule Attempts", text);
    if (!alloc_.next_allocation().empty())
        pairs.emplace_back("Replacement Alloc ID", limit_id(alloc_.next_allocation(), length_));
    if (!alloc_.preempted_by_allocation().empty())
        pairs.emplace_back("Preempted By", limit_id(alloc_.preempted_by_allocation(), length_));
    std::vector<std::string> victims;
    for (const auto& id : alloc_.preempted_allocations()) victims.push_back(limit_id(id, length_));
    if (!victims.empty()) pairs.emplace_back("Preempted Allocations", join(victims, ", "));
    if (eligible_at_ > in_.io.clock())
        pairs.emplace_back("Reschedule Eligibility", relative_time(eligible_at_, in_.io.clock()));
    if (verbose_) {
        const auto& metrics = alloc_.metrics();
        pairs.emplace_back("Evaluated Nodes", std::to_string(metrics.nodes_evaluated()));
        pairs.emplace_back("Filtered Nodes", std::to_string(metrics.nodes_filtered()));
        pairs.emplace_back("Exhausted Nodes", std::to_string(metrics.nodes_exhausted()));
        pairs.emplace_back("Allocation Time", format_duration(metrics.allocation_time()));
        pairs.emplace_back("Failures", std::to_string(metrics.coalesced_failures()));
    }
    for (const auto& warning : alloc_.gang().warnings()) pairs.emplace_back("Placement Warning", warning);
    if (!alloc_.isolation().empty()) pairs.emplace_back("Isolation", alloc_.isolation());
    in_.io.line(key_values(pairs));
}

void AllocView::show_short() {
    std::vector<Row> rows = {{"Name", "State", "Last Event", "Time", "Lifecycle"}};
    for (const auto& [name, state] : tasks()) {
        bool any = state->events_size() > 0;
        const auto& last =
            any ? state->events(state->events_size() - 1) : model::TaskEvent::default_instance();
        rows.push_back(
            {name, state->state(), last.type(), any ? format_time(last.time()) : "", lifecycle_of(name)});
    }
    title("Tasks");
    in_.io.line(table(rows));
}

// "2/3": the attempts that count against the policy now, and how many it allows. Empty without a limit.
std::string AllocView::reschedules() const {
    const auto* group = model::find_group(alloc_.job(), alloc_.task_group());
    if (!group || group->reschedule_policy().attempts() <= 0) return "";
    const auto& events = alloc_.reschedule_tracker().events();
    if (events.empty()) return "";
    const int64_t since = alloc_.modify_time() - group->reschedule_policy().interval();
    auto counted = std::count_if(events.begin(), events.end(),
                                 [&](const auto& event) { return event.reschedule_time() > since; });
    return fmt::format("{}/{}", counted, group->reschedule_policy().attempts());
}

void AllocView::show_addresses() {
    const auto& ports = alloc_.allocated_resources().shared().ports();
    if (ports.empty()) return;
    std::string mode;
    if (const auto* group = model::find_group(alloc_.job(), alloc_.task_group()))
        for (const auto& network : group->networks())
            if (!network.mode().empty() && network.mode() != "host")
                mode = fmt::format(" (mode = {:?})", network.mode());
    std::vector<Row> rows = {{"Label", "Dynamic", "Address"}};
    for (const auto& port : ports) {
        auto address = join_host_port(port.host_ip(), port.value());
        if (port.to() > 0) address += fmt::format(" -> {}", port.to());
        rows.push_back({"*" + port.label(), "yes", address});  // of static ones too, as Nomad has it
    }
    in_.io.line(fmt::format("\nAllocation Addresses{}:", mode));
    in_.io.line(table(rows, Empty::Keep));
}

void AllocView::show_checks() {
    std::vector<Row> rows;
    for (const auto& [id, check] : checks_.by_id())
        rows.push_back({check.service(), check.task().empty() ? "(group)" : check.task(), check.check(),
                        check.mode(), check.status()});
    if (rows.empty()) return;
    std::sort(rows.begin(), rows.end());
    rows.insert(rows.begin(), {"Service", "Task", "Name", "Mode", "Status"});
    in_.io.line("\nNomad Service Checks:");
    in_.io.line(table(rows));
}

void AllocView::show_task(const std::string& name, const model::TaskState& state) {
    auto lifecycle = lifecycle_of(name);
    auto suffix = lifecycle == "main" ? "" : fmt::format(" ({})", lifecycle);
    title(fmt::format("Task {}{} is {}{}", quoted(name), suffix, quoted(state.state()),
                      model::is_pause(state.paused()) ? " (paused)" : ""));
    show_resources(name);
    show_volumes(name);
    in_.io.line("\nTask Events:");
    in_.io.line(key_values({{"Started At", format_time(state.started_at())},
                            {"Finished At", format_time(state.finished_at())},
                            {"Total Restarts", std::to_string(state.restarts())},
                            {"Last Restart", format_time(state.last_restart())}}));
    show_events(state);
}

void AllocView::show_resources(const std::string& name) {
    auto found = alloc_.allocated_resources().tasks().find(name);
    if (found == alloc_.allocated_resources().tasks().end()) return;
    const auto& given = found->second;
    const model::ResourceUsage* used = nullptr;
    if (usage_)
        if (auto it = usage_->tasks().find(name); it != usage_->tasks().end())
            used = &it->second.resource_usage();
    auto cpu = std::to_string(given.cpu().cpu_shares());
    auto memory = format_bytes(static_cast<uint64_t>(given.memory().memory_mb()) * kMiB);
    auto memory_max = given.memory().memory_max_mb();
    if (used) {
        cpu = fmt::format("{:.0f}/{}", used->cpu_stats().total_ticks(), cpu);
        // The resident set, as Nomad shows it; all that counts against the limit where nobody measured that.
        const auto& stats = used->memory_stats();
        const auto& measured = stats.measured();
        const bool has_rss = std::find(measured.begin(), measured.end(), "RSS") != measured.end();
        memory = fmt::format("{}/{}", format_bytes(has_rss ? stats.rss() : stats.usage()), memory);
    }
    std::vector<std::string> addresses;
    for (const auto& network : given.networks()) {
        for (const auto* list : {&network.reserved_ports(), &network.dynamic_ports()})
            for (const auto& port : *list)
                addresses.push_back(port.label() + ": " + join_host_port(network.ip(), port.value()));
    }
    auto disk = format_bytes(static_cast<uint64_t>(alloc_.allocated_resources().shared().disk_mb()) * kMiB);
    if (usage_ && usage_->disk_bytes() > 0)
        disk = fmt::format("{}/{}", format_bytes(usage_->disk_bytes()), disk);
    const int cores = given.cpu().reserved_cores_size();
    std::vector<Row> rows = {
        {cores > 0 ? fmt::format("CPU ({} cores)", cores) : "CPU", "Memory", "Disk", "Addresses"},
        {cpu + " MHz", memory, disk, addresses.empty() ? "" : addresses[0]}};
    if (memory_max > 0 && memory_max != given.memory().memory_mb())
        rows.push_back(
            {"", fmt::format("Max: {}", format_bytes(static_cast<uint64_t>(memory_max) * kMiB)), "", ""});
    for (size_t i = 1; i < addresses.size(); ++i) rows.push_back({"", "", "", addresses[i]});
    in_.io.line("Task Resources:");
    in_.io.line(table(rows, Empty::Keep));
    if (const auto hardware = assigned_hardware_text(given); !hardware.empty())
        in_.io.line("\nGiven Hardware\n" + hardware);
    if (used && used->device_stats_size() > 0)
        in_.io.line(fmt::format("\nDevice Stats\n{}", devices_table(used->device_stats(), {})) +
                    gpu_utilization_text(used->device_stats()));
    if (used && in_.on("stats")) show_detailed_stats(*used);
}

void AllocView::show_volumes(const std::string& name) {
    const auto* task = task_of(name);
    if (!task) return;
    const auto& volumes = model::find_group(alloc_.job(), alloc_.task_group())->volumes();
    std::vector<Row> rows = {{"ID", "Read Only"}};
    for (const auto& mount : task->volume_mounts())
        if (auto volume = volumes.find(mount.volume()); volume != volumes.end() && volume->second.type() == "host")
            rows.push_back({mount.volume(), true_or_false(mount.read_only())});
    if (rows.size() == 1) return;
    in_.io.line("\nHost Volumes:");
    in_.io.line(table(rows));
}

void AllocView::show_detailed_stats(const model::ResourceUsage& usage) {
    const auto& memory = usage.memory_stats();
    Row head;
    Row values;
    auto bytes = [&](std::string_view name, uint64_t value) {
        bool measured =
            std::find(memory.measured().begin(), memory.measured().end(), name) != memory.measured().end();
        if (!measured) return;
        head.emplace_back(name);
        values.push_back(format_bytes(value));
    };
    bytes("Cache", memory.cache());
    bytes("Kernel Max Usage", memory.kernel_max_usage());
    bytes("Kernel Usage", memory.kernel_usage());
    bytes("Max Usage", memory.max_usage());
    bytes("RSS", memory.rss());
    bytes("Swap", memory.swap());
    bytes("Usage", memory.usage());
    if (!head.empty()) {
        in_.io.line("\nMemory Stats");
        in_.io.line(table({head, values}));
    }
    const auto& cpu = usage.cpu_stats();
    head.clear();
    values.clear();
    std::set<std::string> measured(cpu.measured().begin(), cpu.measured().end());
    for (const auto& name : measured) {
        head.push_back(name);
        if (name == "Percent")
            values.push_back(fmt::format("{:.2f}%", cpu.percent()));
        else if (name == "System Mode")
            values.push_back(fmt::format("{:.2f}%", cpu.system_mode()));
        else if (name == "User Mode")
            values.push_back(fmt::format("{:.2f}%", cpu.user_mode()));
        else if (name == "Throttled Periods")
            values.push_back(std::to_string(cpu.throttled_periods()));
        else if (name == "Throttled Time")
            values.push_back(std::to_string(cpu.throttled_time()));
        else
            head.pop_back();
    }
    if (!head.empty()) {
        in_.io.line("\nCPU Stats");
        in_.io.line(table({head, values}));
    }
    if (!usage.has_pressure_stats()) return;
    const auto& pressure = usage.pressure_stats();
    std::vector<Row> rows = {{"Resource", "Some Waited", "All Waited"}};
    auto row = [&rows](std::string_view name, const model::Pressure& of) {
        rows.push_back({std::string(name), fmt::format("{:.2f}%", of.some()), fmt::format("{:.2f}%", of.full())});
    };
    if (pressure.has_cpu()) row("CPU", pressure.cpu());
    if (pressure.has_memory()) row("Memory", pressure.memory());
    if (pressure.has_io()) row("IO", pressure.io());
    in_.io.line("\nPressure (last 10s)");
    in_.io.line(table(rows));
}

void AllocView::show_events(const model::TaskState& state) {
    std::vector<Row> rows = {{"Time", "Type", "Description"}};
    int oldest = verbose_ ? 0 : std::max(0, state.events_size() - kEventsMax);
    for (int i = state.events_size() - 1; i >= oldest; --i) {
        const auto& event = state.events(i);
        auto text = event.display_message().empty() ? event.message() : event.display_message();
        // Each frame of a plugin's stack trace gets its own row.
        const auto trace = text.begin() + std::min(text.find("\n  #0 "), text.size());
        std::replace(text.begin(), trace, '\n', ' ');
        const auto lines = split(trim(text).empty() ? "<none>" : text, '\n');
        rows.push_back({format_time(event.time()), event.type(), lines[0]});
        for (size_t line = 1; line < lines.size(); ++line) rows.push_back({"", "", lines[line]});
    }
    if (rows.size() == 1) return;
    in_.io.line("\nRecent Events:");
    in_.io.line(table(rows, Empty::Keep));
}

int list_allocs(Invocation& in, api::Client& client) {
    auto allocs = get_list<model::AllocationListStub>(client, "/v1/allocations");
    if (!allocs) return fail(in, "Error querying allocations: {}", allocs.error());
    return print_data(in, model::json::encode_list(*allocs, {.view = model::json::View::Api}));
}

int alloc_status(Invocation& in) {
    auto client = make_client(in);
    if (!client) return kExitError;
    if (in.args.empty()) {
        if (wants_data(in)) return list_allocs(in, *client);
        return usage_error(in,
                           "This command takes one argument: <allocation>. With -json or -t, omit it to list "
                           "all allocations");
    }
    auto id = resolve_alloc(in, *client, in.args[0]);
    if (!id) return kExitError;
    auto reply = client->get("/v1/allocation/" + *id);
    if (!reply) return fail(in, "Error querying allocation: {}", reply.error());
    model::Allocation alloc;
    if (auto decoded = model::json::decode(reply->body, alloc); !decoded)
        return fail(in, "Error querying allocation: {}", decoded.error());
    if (wants_data(in)) return print_data(in, model::json::encode(alloc, {.view = model::json::View::Api}));
    model::AllocResourceUsage usage;
    model::AllocChecks checks;
    bool have_usage = false;
    if (!in.on("short") && alloc.client_status() == model::kAllocClientRunning) {
        // Statistics are an extra: without them the rest is still worth showing.
        auto extras = client_for_extras(*client);
        auto got = extras.get_message(fmt::format("/v1/client/allocation/{}/stats", *id), usage);
        have_usage = got.has_value();
        if (!got && in.on("stats")) print_warning(in, "Couldn't retrieve stats: {}", got.error());
        if (got)
            static_cast<void>(
                extras.get_message(fmt::format("/v1/client/allocation/{}/checks", *id), checks).has_value());
    }
    model::Evaluation followup;
    if (!alloc.followup_eval_id().empty())  // an extra, too
        static_cast<void>(
            client->get_message("/v1/evaluation/" + alloc.followup_eval_id(), followup).has_value());
    AllocView(in, alloc, have_usage ? &usage : nullptr, checks, followup.wait_until()).show();
    ui_hint(in, *client, "View allocation details", "/ui/allocations/" + alloc.id());
    return kExitOk;
}

}  // namespace

std::vector<Command> alloc_status_commands() {
    return {
        {.name = "alloc status",
         .synopsis = "Shows an allocation, its tasks and their events",
         .usage = "[options] [<allocation>]",
         .flags = {{"short", kBool, "Show only each task's state and last event."},
                   {"stats", kBool, "Show detailed resource usage."},
                   kVerbose,
                   kJson,
                   kTemplate,
                   kUi},
         .args = {0, 1, "This command takes one argument: <alloc-id>"},
         .run = alloc_status},
    };
}

}  // namespace drover::cli
