// SPDX-License-Identifier: Apache-2.0
// `monitor` and `monitor export`: an agent's current and past log.
#include "cli/alloc/frames.h"
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr Flag kMonitorNode{"node-id", kText, "Read the log of this node's agent."};
constexpr Flag kMonitorServer{"server-id", kText,
                              "Read the log of this server: a name, an ID or \"leader\"."};

int print_agent_log(Invocation& in, std::string_view path, api::QueryParams query) {
    auto client = make_client(in);
    if (!client) return kExitError;
    if (in.given("node-id")) {
        auto id = resolve_node(in, *client, in.text("node-id"));
        if (!id) return kExitError;
        query.emplace_back("node_id", *id);
    }
    if (in.given("server-id")) query.emplace_back("server_id", in.text("server-id"));
    FrameReader reader([&](const model::StreamFrame& frame) {
        in.io.out(frame.data());
        return true;
    });
    auto shown = client->stream(path, query, [&](std::string_view bytes) { return reader.feed(bytes); });
    if (shown) shown = reader.finish();
    if (!shown) return fail(in, "Error starting monitor: {}", shown.error());
    return kExitOk;
}

int monitor_log(Invocation& in) {
    api::QueryParams query = {{"log_level", in.text("log-level")}};
    if (in.on("json")) query.emplace_back("log_json", "true");
    if (in.on("log-include-location")) query.emplace_back("log_include_location", "true");
    return print_agent_log(in, "/v1/agent/monitor", std::move(query));
}

int monitor_export(Invocation& in) {
    return print_agent_log(in, "/v1/agent/monitor/export",
                           {{"on_disk", fmt::to_string(in.on("on-disk"))},
                            {"service_name", in.text("service-name")},
                            {"logs_since", format_duration(in.number("logs-since"))},
                            {"follow", fmt::to_string(in.on("follow"))}});
}

}  // namespace

std::vector<Command> monitor_commands() {
    return {
        {.name = "monitor",
         .synopsis = "Streams an agent's log",
         .usage = "[options]",
         .description = "For earlier lines, use `drover monitor export`.",
         .flags = {{"log-level", kText, "The lowest level to show: TRACE, DEBUG, INFO, WARN or ERROR.",
                    "INFO"},
                   {"log-include-location", kBool, "Add the source file and line to each log line."},
                   kMonitorNode,
                   kMonitorServer,
                   {"json", kBool, "Print each line as a JSON object."}},
         .run = monitor_log},
        {.name = "monitor export",
         .synopsis = "Prints an agent's log file or journal",
         .usage = "[options]",
         .description = "Either -on-disk or -service-name is required.",
         .flags = {{"on-disk", kBool, "Print the agent's current log_file."},
                   {"service-name", kText, "Print the journal of this systemd service, such as drover."},
                   {"logs-since", kDuration, "How far back to read the journal.", "72h"},
                   {"follow", kBool, "Keep printing new journal entries."},
                   kMonitorNode,
                   kMonitorServer},
         .run = monitor_export},
    };
}

}  // namespace drover::cli
