// SPDX-License-Identifier: Apache-2.0
// The `node drain` and `node eligibility` commands.
#include <thread>

#include "base/clock.h"
#include "cli/framework/day_duration.h"
#include "cli/framework/resolver.h"
#include "cli/framework/verb_flags.h"
#include "cli/node/drain_preview.h"
#include "cli/node/node_self.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

std::optional<std::string> chosen_node(Invocation& in, api::Client& client) {
    return in.on("self") ? own_node_id(in, client) : resolve_node(in, client, in.args[0]);
}

// One line for each thing that happens to the node and its allocations until nothing runs there any more.
class DrainMonitor {
 public:
    DrainMonitor(Invocation& in, api::Client& client, std::string id)
        : in_(in), client_(client), id_(std::move(id)) {}

    int run() {
        line("Press Ctrl-C to stop monitoring; the drain continues");
        while (true) {
            model::Node node;
            if (auto got = client_.get_message("/v1/node/" + id_, node); !got)
                return fail(in_, "Error monitoring node: {}", got.error());
            auto allocs = get_list<model::Allocation>(client_, fmt::format("/v1/node/{}/allocations", id_));
            if (!allocs) return fail(in_, "Error monitoring allocations: {}", allocs.error());
            bool draining = node.has_drain_strategy();
            if (draining && !std::exchange(announced_, true))
                line(fmt::format("Node {} drain strategy set", quoted(id_)));
            bool running = show(*allocs, draining);
            if (draining) note_waits(*allocs, node.drain_strategy());
            if (called_off_) return fail(in_, "The drain was cancelled before all allocations had migrated");
            if (!draining && !std::exchange(completed_, true))
                line(fmt::format("Drain complete for node {}", id_));
            if (!draining && !running) break;
            std::this_thread::sleep_for(std::chrono::milliseconds(500));
        }
        line(fmt::format("All allocations on node {} have stopped", quoted(id_)));
        return kExitOk;
    }

 private:
    struct Seen {
        bool migrating = false;
        bool stopping = false;
        std::string status;
        bool awaited = false;
    };
    void line(std::string_view text) {
        in_.io.line(fmt::format("{}: {}", format_time(in_.io.clock()), text));
    }
    // Whether something that must go is still there.
    bool show(const std::vector<model::Allocation>& allocs, bool draining) {
        bool running = false;
        for (const auto& alloc : allocs) {
            bool ended = model::client_terminal(alloc);
            auto [it, fresh] = seen_.try_emplace(alloc.id());
            auto& seen = it->second;
            if (fresh)
                seen = {ended, ended || alloc.desired_status() != model::kAllocDesiredRun,
                        alloc.client_status()};
            auto tell = [&](std::string_view what) {
                line(fmt::format("Alloc {} {}", quoted(alloc.id()), what));
            };
            if (alloc.desired_transition().migrate() && !std::exchange(seen.migrating, true))
                tell("marked for migration");
            if (alloc.desired_status() != model::kAllocDesiredRun && !std::exchange(seen.stopping, true))
                tell("draining");
            if (seen.status != alloc.client_status())
                tell(fmt::format("status {} -> {}", seen.status, alloc.client_status()));
            seen.status = alloc.client_status();
            const bool system = alloc.job().type().find("sys") == 0;
            // The end of a drain marks all that must go; what is unmarked after it stays.
            const bool told =
                alloc.desired_transition().migrate() || alloc.desired_status() != model::kAllocDesiredRun;
            const bool stays = (in_.on("ignore-system") && system) || (!draining && !told);
            called_off_ |= !draining && !ended && !told && !system;
            running |= !ended && !stays;
        }
        return running;
    }
    // Names each allocation that the drain waits for. Standard output keeps Nomad's lines.
    void note_waits(const std::vector<model::Allocation>& allocs, const model::DrainStrategy& drain) {
        if (drain.deadline() < 0) return;
        for (const auto& alloc : allocs) {
            const bool is_batch = model::runs_to_completion(alloc.job().type());
            if ((!is_batch && alloc.next_allocation().empty()) || model::terminal(alloc) ||
                alloc.desired_transition().migrate() || std::exchange(seen_[alloc.id()].awaited, true))
                continue;
            const auto limit = drain.deadline() == 0
                                   ? "; the drain has no deadline"
                                   : "; the drain stops it at " + format_time(drain.force_deadline());
            in_.io.warn_line(
                is_batch ? fmt::format("Waiting for batch allocation {} ({:.8}) to finish{}", alloc.name(),
                                       alloc.id(), limit)
                         : fmt::format("Allocation {} ({:.8}) serves until its replacement is healthy{}",
                                       alloc.name(), alloc.id(), limit));
        }
    }

    Invocation& in_;
    api::Client& client_;
    const std::string id_;
    std::map<std::string, Seen> seen_;
    bool announced_ = false;
    bool completed_ = false;
    bool called_off_ = false;
};

}  // namespace

std::optional<std::string> own_node_id(Invocation& in, api::Client& client) {
    auto reply = client.get("/v1/agent/self");
    auto value = reply ? model::json::parse_value(reply->body) : Result<model::Value>(reply.error());
    if (!value) {
        fail(in, "Error querying agent: {}", value.error());
        return std::nullopt;
    }
    const auto* at = &*value;
    for (const char* key : {"stats", "client", "node_id"}) {
        auto it = at->map_value().fields().find(key);
        if (it == at->map_value().fields().end()) {
            fail_text(in, "Local node name not found: this agent runs no client");
            return std::nullopt;
        }
        at = &it->second;
    }
    return at->string_value();
}

namespace {

int node_eligibility(Invocation& in) {
    if (in.on("enable") == in.on("disable")) return usage_error(in, "Specify either -enable or -disable");
    if (!in.on("self") && in.args.empty())
        return usage_error(in, "Specify a node by name or ID, or use -self for the agent's own node");
    auto client = make_client(in);
    if (!client) return kExitError;
    auto id = chosen_node(in, *client);
    if (!id) return kExitError;
    cluster::NodeUpdateEligibilityRequest request;
    request.set_node_id(*id);
    request.set_eligibility(in.on("enable") ? "eligible" : "ineligible");
    auto sent = client->put(fmt::format("/v1/node/{}/eligibility", *id), model::json::encode(request));
    if (!sent) return fail(in, "Error updating scheduling eligibility: {}", sent.error());
    in.io.line(fmt::format("Node {} scheduling eligibility set: {} for scheduling", quoted(*id),
                           request.eligibility()));
    return kExitOk;
}

// Reads an RFC 3339 time, or a duration from now.
Result<int64_t> parse_drain_start(const std::string& text, int64_t now) {
    // The parser reads February 31 as a day of March.
    const auto date = text.substr(0, std::string_view("YYYY-MM-DD").size());
    const bool date_exists = format_rfc3339(parse_rfc3339(date + "T00:00:00Z").value_or(0)).starts_with(date);
    if (const auto time = parse_rfc3339(text); time && *time > 0 && date_exists) return *time;
    if (const int64_t delay = parse_duration_with_days(text); delay > 0 && delay < INT64_MAX - now)
        return (now + delay) / kSecond * kSecond;
    return make_error(Code::InvalidArgument,
                      "-at must be a time as YYYY-MM-DDTHH:MM:SSZ or a duration such as 8h or 2d, not {:?}",
                      text);
}

int node_drain(Invocation& in) {
    int modes = (in.on("enable") || in.on("dry-run") ? 1 : 0) + (in.on("disable") ? 1 : 0) +
                (in.on("monitor") ? 1 : 0);
    if (modes != 1) return usage_error(in, "Specify one of -enable, -disable and -monitor");
    if (!in.on("self") && in.args.empty())
        return usage_error(in, "Specify a node by name or ID, or use -self for the agent's own node");
    if (in.on("force") + in.on("no-deadline") + in.given("deadline") > 1)
        return usage_error(in, "-deadline, -force and -no-deadline cannot be combined");
    if (in.given("deadline") && in.number("deadline") <= 0)
        return fail_text(in, "-deadline must be positive. To drain immediately, use -force");
    if ((in.given("at") || in.given("for")) && !in.on("enable"))
        return usage_error(in, "-at and -for need -enable");
    const int64_t length = parse_duration_with_days(in.text("for"));
    if (in.given("for") && length <= 0)
        return fail_text(
            in, fmt::format("-for must be a positive duration such as 8h or 2d, not {:?}", in.text("for")));
    const auto start = in.given("at") ? parse_drain_start(in.text("at"), in.io.clock()) : Result<int64_t>(0);
    if (!start) return fail_text(in, start.error().message());
    auto client = make_client(in);
    if (!client) return kExitError;
    auto id = chosen_node(in, *client);
    if (!id) return kExitError;
    if (in.on("monitor")) {
        model::Node node;
        if (auto got = client->get_message("/v1/node/" + *id, node); !got)
            return fail(in, "Error monitoring node: {}", got.error());
        if (!node.has_drain_strategy()) return in.io.warn_line("No drain strategy set"), kExitOk;
        return DrainMonitor(in, *client, *id).run();
    }
    if (in.on("dry-run")) return preview_drain(in, *client, *id);
    if (in.on("enable") && !in.on("force")) warn_of_unmovable(in, *client, *id);
    auto verb = in.on("enable") ? "enable" : "disable";
    // Only a prefix leaves a doubt about which node is meant.
    if (!in.on("yes") && !in.on("self") && *id != in.args[0]) {
        auto refused =
            refusal(in, fmt::format("Are you sure you want to {} drain mode for node {}?", verb, quoted(*id)),
                    "Canceling drain toggle");
        if (refused) return *refused;
    }
    cluster::NodeUpdateDrainRequest request;
    request.set_node_id(*id);
    if (in.on("enable")) {
        auto deadline = in.on("force") ? -1 : in.on("no-deadline") ? 0 : in.number("deadline");
        request.mutable_drain_spec()->set_deadline(deadline);
        request.mutable_drain_spec()->set_ignore_system_jobs(in.on("ignore-system"));
    }
    request.set_mark_eligible(in.on("disable") && !in.on("keep-ineligible"));
    if (in.given("m")) (*request.mutable_meta())["message"] = in.text("m");
    for (const auto& item : in.list("meta")) {
        auto equals = item.find('=');
        (*request.mutable_meta())[item.substr(0, equals)] = item.substr(equals + 1);
    }
    request.set_start_at(*start);
    if (in.given("for")) request.set_duration(length);
    if (const auto known = client->check_agent_knows(request); !known)
        return fail(in, "Error updating drain specification: {}", known.error());
    auto sent = client->put(fmt::format("/v1/node/{}/drain", *id), model::json::encode(request));
    if (!sent) return fail(in, "Error updating drain specification: {}", sent.error());
    if (in.given("at")) {
        in.io.line(fmt::format("Node {} drains at {}", quoted(*id), format_time(*start)));
        return kExitOk;
    }
    if (in.on("disable") || in.on("detach")) {
        in.io.line(fmt::format("Node {} drain strategy {}", quoted(*id), in.on("enable") ? "set" : "unset"));
        return kExitOk;
    }
    return DrainMonitor(in, *client, *id).run();
}

}  // namespace

std::vector<Command> node_commands() {
    return {
        {.name = "node drain",
         .synopsis = "Starts or cancels a node drain",
         .usage = "[options] [<node>]",
         .flags = {{"enable", kBool, "Migrate the node's allocations and mark it ineligible."},
                   {"disable", kBool, "Cancel the drain, also an announced one."},
                   {"monitor", kBool, "Monitor the current drain without changing it."},
                   {"dry-run", kBool, "List what a drain would move. Exits with 2 if a service cannot move."},
                   kSelf,
                   kYes,
                   {"at", kText, "Announce the drain for this RFC 3339 time, or this long from now."},
                   {"for", kText, "How long the node is expected to be out of service."},
                   {"deadline", kDuration, "Stop the remaining allocations after this time.", "1h"},
                   {"force", kBool, "Stop all allocations immediately."},
                   {"no-deadline", kBool, "Wait indefinitely for allocations to migrate."},
                   {"ignore-system", kBool, "Leave system jobs running."},
                   {"keep-ineligible", kBool, "With -disable, leave the node ineligible."},
                   {"detach", kBool, "Return without monitoring the drain."},
                   {"m", kText, "A message to store with the drain."},
                   {"meta", kMap, "Metadata to store with the drain."},
                   kVerbose},
         .args = {0, 1, "This command takes one argument: <node>"},
         .run = node_drain},
        {.name = "node eligibility",
         .synopsis = "Sets whether a node accepts new allocations",
         .usage = "[options] [<node>]",
         .flags = {{"enable", kBool, "Mark the node eligible for scheduling."},
                   {"disable", kBool, "Mark the node ineligible for scheduling."},
                   kSelf},
         .args = {0, 1, "This command takes one argument: <node>"},
         .run = node_eligibility},
    };
}

}  // namespace drover::cli
