// SPDX-License-Identifier: Apache-2.0
#include "server-lite/telemetry/alloc_trace.h"

#include <algorithm>

#include "base/hash.h"
#include "base/strings.h"
#include "base/version.h"
#include "model/json/json.h"
#include "model/status.h"

namespace drover::server {
namespace {

struct TraceSpan {
    std::string_view name;
    int64_t begin = 0, end = 0;
    std::vector<std::pair<std::string_view, std::string>> attributes = {};
    bool failed = false;
};

// The first is the whole, the others are its parts. What a client's clock said is kept between what the
// servers' clocks said before and after, so that no span ends before it begins.
std::vector<TraceSpan> spans_of(const AllocTrace& journey, const model::Allocation& alloc) {
    const int64_t placed = alloc.create_time();
    const int64_t known = std::max(alloc.modify_time(), placed);
    const int64_t requested = std::min(journey.origin.requested, placed);
    std::vector<TraceSpan> spans;
    spans.push_back({"submit to running",
                     requested,
                     known,
                     {{"drover.namespace", alloc.namespace_()},
                      {"drover.job", alloc.job_id()},
                      {"drover.group", alloc.task_group()},
                      {"drover.alloc.id", alloc.id()},
                      {"drover.eval.id", alloc.eval_id()},
                      {"drover.triggered_by", journey.origin.trigger},
                      {"drover.node.id", alloc.node_id()},
                      {"drover.node.name", alloc.node_name()}},
                     alloc.client_status() == model::kAllocClientFailed});
    int64_t scheduled = requested;
    if (journey.origin.blocked != 0) {
        const int64_t blocked = std::clamp(journey.origin.blocked, requested, placed);
        scheduled = std::clamp(placed - alloc.metrics().allocation_time(), blocked, placed);
        spans.push_back({"scheduling", requested, blocked});
        spans.push_back({"waiting for room", blocked, scheduled});
    }
    spans.push_back({"scheduling", scheduled, placed});
    int64_t delivered = known, started = placed;
    for (const auto& [name, task] : alloc.task_states()) {
        const int64_t received =
            task.events().empty() ? known : std::clamp(task.events(0).time(), placed, known);
        delivered = std::min(delivered, received);
        const bool ran = task.started_at() != 0;
        if (!ran && !task.failed()) continue;  // its turn comes later
        const int64_t end = std::clamp(ran ? task.started_at() : task.finished_at(), received, known);
        started = std::max(started, end);
        spans.push_back({"task setup", received, end, {{"drover.task", name}}, !ran});
    }
    spans.push_back({"delivery", placed, delivered});
    spans.push_back({"report", std::max(started, delivered), known});
    return spans;
}

void append_attributes(std::string& out, const decltype(TraceSpan::attributes)& attributes) {
    out += R"("attributes":[)";
    for (const auto& [key, value] : attributes) {
        if (out.back() != '[') out += ',';
        out += fmt::format(R"({{"key":"{}","value":{{"stringValue":)", key);
        model::json::append_quoted(out, value);
        out += "}}";
    }
    out += ']';
}

void append_trace(std::string& out, const AllocTrace& journey) {
    const auto alloc = journey.alloc->alloc.whole();
    const auto trace = replace_all(alloc.id(), "-", "");
    const uint64_t root = fnv64(trace.data(), trace.size());
    uint64_t id = root;
    for (const auto& span : spans_of(journey, alloc)) {
        if (out.back() != '[') out += ',';
        out +=
            fmt::format(R"({{"traceId":"{}","spanId":"{:016x}","name":"{}","kind":1,)", trace, id, span.name);
        if (id++ != root) out += fmt::format(R"("parentSpanId":"{:016x}",)", root);
        out += fmt::format(R"("startTimeUnixNano":"{}","endTimeUnixNano":"{}",)", span.begin, span.end);
        if (span.failed) out += R"("status":{"code":2},)";
        append_attributes(out, span.attributes);
        out += '}';
    }
}

}  // namespace

std::string otlp_json(std::span<const AllocTrace> journeys, const std::string& region,
                      const std::string& server) {
    std::string out = R"({"resourceSpans":[{"resource":{)";
    append_attributes(out, {{"service.name", "drover"},
                            {"service.version", std::string(kVersion)},
                            {"service.instance.id", server},
                            {"drover.region", region}});
    out += R"(},"scopeSpans":[{"scope":{"name":"drover"},"spans":[)";
    for (const auto& journey : journeys) append_trace(out, journey);
    return out + "]}]}]}";
}

}  // namespace drover::server
