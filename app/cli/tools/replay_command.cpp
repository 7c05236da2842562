// SPDX-License-Identifier: Apache-2.0
#include "cli/tools/replay_command.h"

#include <cmath>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "cli/framework/spec_file.h"
#include "cli/tools/replay_report.h"
#include "model/json/json.h"
#include "server-lite/endpoints/operator/namespace_admission.h"

namespace drover::cli {
namespace {

namespace replay = server::replay;

template <class T>
Result<T> read_trace_file(const std::string& path, Result<T> (*parse)(std::string_view)) {
    DROVER_TRY(const auto csv, read_file(path));
    return parse(csv).context(path);
}

Result<std::string> choice_flag(const Invocation& in, std::string_view flag, std::string_view a,
                                std::string_view b) {
    auto value = in.text(flag);
    if (value == a || value == b) return value;
    return make_error(Code::InvalidArgument, "-{} is {:?}: expected {} or {}", flag, value, a, b);
}

Status read_policy_flags(const Invocation& in, replay::Setup& setup) {
    DROVER_TRY(const auto algorithm, choice_flag(in, "scheduler-algorithm", "binpack", "spread"));
    DROVER_TRY(const auto order, choice_flag(in, "batch-queue-order", "fair-share", "fifo"));
    setup.config.set_scheduler_algorithm(algorithm);
    setup.config.set_batch_queue_order(order);
    for (const auto& text : in.list("weight")) {
        const size_t equals = text.rfind('=');
        const double weight =
            equals == std::string::npos ? 0 : parse_double(text.substr(equals + 1)).value_or(0);
        if (!std::isnormal(weight) || weight < 0)
            return make_error(Code::InvalidArgument,
                              "-weight is {:?}: expected a team and a positive number, such as research=2",
                              text);
        setup.weights[text.substr(0, equals)] = weight;
    }
    return {};
}

// Reads a quota as HCL or, if the file name says so, as API JSON.
Result<model::QuotaSpec> read_replay_quota(const Invocation& in, const std::string& path) {
    constexpr uint64_t kQuotaFileBytesMax = 1u << 20;
    DROVER_TRY(const auto text, read_text_input(in, path, kQuotaFileBytesMax));
    model::QuotaSpec quota;
    DROVER_CHECK(to_lower(path).ends_with(".json") ? model::json::decode(text, quota).context(path)
                                                   : parse_spec_hcl(text, path, quota));
    DROVER_CHECK(server::admit_quota(quota).context(path));
    if (quota.limits_size() != 1)
        return make_error(Code::InvalidArgument,
                          "{}: found {} limit blocks, expected one for the simulated region", path,
                          quota.limits_size());
    quota.mutable_limits(0)->set_region("global");
    return quota;
}

Status read_quota_flags(const Invocation& in, replay::Setup& setup) {
    for (const auto& path : in.list("quota")) {
        DROVER_TRY(auto quota, read_replay_quota(in, path));
        if (std::ranges::count(setup.quotas, quota.name(), &model::QuotaSpec::name) > 0)
            return make_error(Code::InvalidArgument, "{}: found a second quota named {:?}, expected one",
                              path, quota.name());
        setup.quotas.push_back(std::move(quota));
    }
    return {};
}

Result<std::vector<replay::NodeSpec>> replay_nodes(const Invocation& in) {
    if (!in.given("node-file")) {
        const replay::NodeSpec node{in.number("cores") * 1000, in.number("memory"), in.number("gpus")};
        return std::vector(static_cast<size_t>(in.number("nodes")), node);
    }
    for (const auto* flag : {"nodes", "cores", "memory", "gpus"})
        if (in.given(flag))
            return make_error(Code::InvalidArgument, "-{} and -node-file both describe the nodes: remove one",
                              flag);
    return read_trace_file(in.text("node-file"), replay::parse_nodes);
}

// Shows progress on standard error: in place on a terminal, and otherwise as an occasional line.
class ReplayProgress {
 public:
    explicit ReplayProgress(Streams& io) : io_(io) {}

    void operator()(size_t done, size_t total) {
        const int64_t now = mono_now();
        if (now - shown_at_ < (io_.err_is_terminal ? 200 * kMillisecond : 5 * kSecond)) return;
        shown_at_ = now;
        const auto text = fmt::format("Replayed {} of {} jobs ({}%)", done, total, done * 100 / total);
        io_.err(io_.err_is_terminal ? "\r\033[K" + text : text + "\n");
    }

 private:
    Streams& io_;
    int64_t shown_at_ = mono_now();
};

template <class T>
Status show_replay(Invocation& in, const replay::Setup& setup, const Result<T>& result) {
    if (in.io.err_is_terminal) in.io.err("\r\033[K");
    if (!result) return result.error();
    const auto report = replay_report(setup, *result);
    in.io.line(in.on("json") ? report.json : report.text);
    return in.given("plot") ? write_file(in.text("plot"), report.svg, 0644) : Status();
}

}  // namespace

Result<int> run_replay(Invocation& in) {
    if (in.given("plot") && !to_lower(in.text("plot")).ends_with(".svg"))
        return make_error(Code::InvalidArgument, "-plot is {:?}: expected a file name that ends in .svg",
                          in.text("plot"));
    replay::Setup setup;
    DROVER_CHECK(read_policy_flags(in, setup));
    DROVER_TRY(setup.nodes, replay_nodes(in));
    setup.seed = static_cast<uint64_t>(in.number("seed"));
    setup.progress = ReplayProgress(in.io);
    if (in.given("task-file")) {
        DROVER_TRY(const auto tasks, read_trace_file(in.text("task-file"), replay::parse_tasks));
        DROVER_CHECK(show_replay(in, setup, replay::fill_cluster(setup, tasks, in.number("fill"))));
        return kExitOk;
    }
    DROVER_CHECK(read_quota_flags(in, setup));
    DROVER_TRY(auto trace, read_trace_file(in.text("trace"), replay::parse_jobs));
    if (trace.skipped > 0)
        in.io.error_line(fmt::format("Skipped {} {} without GPUs or without a finished run", trace.skipped,
                                     trace.skipped == 1 ? "row" : "rows"));
    const auto result = replay::replay_history(setup, std::move(trace.jobs));
    DROVER_CHECK(show_replay(in, setup, result));
    if (result->never_started == 0) return kExitOk;
    in.io.error_line(fmt::format("The waits exclude {} of the jobs, for which the cluster{} is too small",
                                 result->never_started, setup.quotas.empty() ? "" : " or their quota"));
    return kExitSimNoCapacity;
}

}  // namespace drover::cli
