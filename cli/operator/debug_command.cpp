// SPDX-License-Identifier: Apache-2.0
// `operator debug`: collects API responses into an archive. It never requests variables, tokens, job sources,
// or task files and logs. Everything is redacted (debug_redact.h) except metrics, which hold only names and
// numbers.
#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/version.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/operator/debug_redact.h"
#include "model/json/json.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int64_t kDebugTimeoutMs = 20'000;
constexpr size_t kDebugLogBytesMax = 64u << 20;

constexpr std::pair<std::string_view, std::string_view> kDebugEndpoints[] = {
    {"cluster/members", "/v1/agent/members"},
    {"cluster/leader", "/v1/status/leader"},
    {"cluster/regions", "/v1/regions"},
    {"cluster/raft", "/v1/operator/raft/configuration"},
    {"cluster/autopilot", "/v1/operator/autopilot/health"},
    {"cluster/scheduler", "/v1/operator/scheduler/configuration"},
    {"cluster/namespaces", "/v1/namespaces"},
    {"cluster/node-pools", "/v1/node/pools"},
    {"allocations", "/v1/allocations"},
    {"evaluations", "/v1/evaluations"},
    {"deployments", "/v1/deployments"}};

class DebugReport {
 public:
    DebugReport(api::Client& client, ErrorTexts errors) : client_(client), errors_(errors) {}

    // Fetches an API path, adds the redacted response to the archive, and returns the unredacted one. A
    // failed request is recorded but does not end the collection, because the cluster is likely to be
    // unhealthy.
    Result<std::string> add(const std::string& name, std::string_view path, api::QueryParams query = {}) {
        query.emplace_back("stale", "true");
        auto reply = client_.get(path, query);
        auto text = reply ? redacted_response(reply->body, errors_) : Result<std::string>(reply.error());
        store(name + ".json", text);
        if (!text) return text;
        return std::move(reply->body);
    }

    void add_metrics(const std::string& name) {
        const auto reply = client_.get("/v1/metrics");
        store(name, reply ? Result<std::string>(reply->body) : Result<std::string>(reply.error()));
    }

    // Collects up to `limit` nodes, preferring those that are not ready.
    void add_nodes(size_t limit) {
        auto nodes = listed<model::NodeListStub>("nodes", "/v1/nodes");
        std::ranges::stable_partition(nodes, [](const auto& node) { return node.status() != "ready"; });
        truncate(nodes, limit, "nodes");
        for (const auto& node : nodes) {
            const auto id = api::escape_segment(node.id());
            (void)add("nodes/" + id + "/node", "/v1/node/" + id);
            if (node.status() != "ready") continue;
            if (add("nodes/" + id + "/stats", "/v1/client/stats", {{"node_id", node.id()}}))
                (void)add("nodes/" + id + "/plugins", "/v1/plugins", {{"node_id", node.id()}});
        }
    }

    // Collects up to `limit` jobs, preferring the most recently modified.
    void add_jobs(size_t limit) {
        auto jobs = listed<model::JobListStub>("jobs", "/v1/jobs");
        std::ranges::stable_sort(jobs, std::greater<>(), &model::JobListStub::modify_index);
        truncate(jobs, limit, "jobs");
        for (const auto& job : jobs)
            (void)add(fmt::format("jobs/{}/{}", api::escape_segment(job.namespace_()),
                                  api::escape_segment(job.id())),
                      job_path(job.id()), {{"namespace", job.namespace_()}});
    }

    // Adds the agent's log for the next `duration` to the archive. The log arrives as {"Data":"<base64>"}
    // frames, with an empty heartbeat frame every second.
    void add_log(const std::string& level, int64_t duration) {
        const int64_t end = mono_now() + duration;
        std::string frames, lines;
        const auto followed = client_.stream(
            "/v1/agent/monitor", {{"log_level", level}, {"log_json", "true"}}, [&](std::string_view bytes) {
                frames += bytes;
                return mono_now() < end && frames.size() < kDebugLogBytesMax;
            });
        for (const auto& text : split(frames, '}'))
            if (model::StreamFrame frame; model::json::decode(text + "}", frame)) lines += frame.data();
        if (!followed) store("agent/log.jsonl", followed.error());
        if (followed || !lines.empty()) store("agent/log.jsonl", redacted_log(lines, errors_));
    }

    std::map<std::string, std::string> files;
    std::vector<std::string> missing;

 private:
    void store(const std::string& name, const Result<std::string>& text) {
        if (text)
            files[name] = *text;
        else
            missing.push_back(name + ": " + replace_all(text.error().message(), client_.address(), ""));
    }

    template <class Stub>
    std::vector<Stub> listed(const std::string& name, std::string_view path) {
        return read_list<Stub>(add(name, path, {{"namespace", "*"}}).value_or("[]"))
            .value_or(std::vector<Stub>());
    }

    template <class Stub>
    void truncate(std::vector<Stub>& stubs, size_t limit, std::string_view what) {
        if (stubs.size() <= limit) return;
        missing.push_back(
            fmt::format("{0}/: {1} of {2} are beyond -max-{0}", what, stubs.size() - limit, stubs.size()));
        stubs.resize(limit);
    }

    api::Client& client_;
    const ErrorTexts errors_;
};

Status write_debug_archive(int fd, const std::map<std::string, std::string>& files, int64_t now) {
    const std::unique_ptr<archive, int (*)(archive*)> out(archive_write_new(), archive_write_free);
    const auto failure = [&] {
        const char* why = archive_error_string(out.get());
        return Error(Code::Internal, why ? why : "it cannot be written");
    };
    archive_write_add_filter_gzip(out.get());
    archive_write_set_format_pax_restricted(out.get());
    if (archive_write_open_fd(out.get(), fd) != ARCHIVE_OK) return failure();
    for (const auto& [name, text] : files) {
        const std::unique_ptr<archive_entry, void (*)(archive_entry*)> entry(archive_entry_new(),
                                                                             archive_entry_free);
        archive_entry_set_pathname(entry.get(), ("drover-debug/" + name).c_str());
        archive_entry_set_mode(entry.get(), S_IFREG | 0600);
        archive_entry_set_mtime(entry.get(), now / kSecond, 0);
        archive_entry_set_size(entry.get(), static_cast<la_int64_t>(text.size()));
        if (archive_write_header(out.get(), entry.get()) < ARCHIVE_WARN ||
            archive_write_data(out.get(), text.data(), text.size()) < 0)
            return failure();
    }
    if (archive_write_close(out.get()) != ARCHIVE_OK) return failure();
    return {};
}

Status collect_debug(Invocation& in, api::Client& client, int fd) {
    const bool texts = in.on("error-texts");
    DebugReport report(client, texts ? ErrorTexts::Kept : ErrorTexts::Redacted);
    DROVER_CHECK(
        report.add("agent/self", "/v1/agent/self"));  // a failure here means a wrong address or token
    report.add_metrics("agent/metrics-before.json");
    if (const int64_t duration = in.number("duration"); duration > 0) {
        in.io.line(fmt::format("Following the agent's log for {}", format_duration(duration)));
        report.add_log(in.text("log-level"), duration);
    }
    report.add_metrics("agent/metrics-after.json");
    for (const auto& [name, path] : kDebugEndpoints)
        (void)report.add(std::string(name), path, {{"namespace", "*"}});
    report.add_nodes(static_cast<size_t>(in.number("max-nodes")));
    report.add_jobs(static_cast<size_t>(in.number("max-jobs")));
    const int64_t now = in.io.clock();
    auto& index = report.files["README.txt"];
    index = fmt::format("Collected by drover {} at {}.\nTexts of errors are {}.\n", kVersion,
                        format_rfc3339(now), texts ? "kept, and may quote secrets" : "left out");
    for (const auto& what : report.missing) {
        in.io.warn_line("Not collected: " + what);
        index += "Not collected: " + what + "\n";
    }
    return write_debug_archive(fd, report.files, now);
}

int operator_debug(Invocation& in) {
    if (in.number("max-nodes") < 0 || in.number("max-jobs") < 0 || in.number("duration") < 0)
        return usage_error(in, "-duration, -max-nodes and -max-jobs cannot be negative");
    const auto default_client = make_client(in);
    if (!default_client) return kExitError;
    auto options = default_client->options();
    options.read_timeout_ms = kDebugTimeoutMs;
    auto client = api::Client::create(std::move(options));
    if (!client) return fail_text(in, client.error().message());
    const auto name = in.given("output") ? in.text("output")
                                         : fmt::format("drover-debug-{}.tar.gz", in.io.clock() / kSecond);
    const UniqueFd file(::open(name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!file) return fail(in, "Error creating the archive: {}", Error::from_errno("open " + name).message());
    if (const auto done = collect_debug(in, *client, file.get()); !done) {
        ::unlink(name.c_str());
        return fail(in, "Error collecting the report: {}", done.error().message());
    }
    in.io.line("Created debug archive: " + name);
    return kExitOk;
}

}  // namespace

std::vector<Command> debug_commands() {
    return {
        {.name = "operator debug",
         .synopsis = "Collects diagnostics into an archive, without secrets",
         .usage = "[options]",
         .description = "The archive contains the agent's configuration, metrics and log, and the cluster's "
                        "servers, nodes, jobs, allocations, evaluations and deployments. Names, addresses, "
                        "states and numbers are kept. Variables, tokens, and the values of env, meta, "
                        "config, templates and artifacts are omitted.",
         .flags = {{"output", kText, "The file to write. Default: drover-debug-<time>.tar.gz."},
                   {"duration", kDuration, "How long to record the agent's log.", "10s"},
                   {"log-level", kText, "The lowest log level to record.", "debug"},
                   {"max-nodes", kInt, "The maximum number of nodes to collect in detail.", "50"},
                   {"max-jobs", kInt, "The maximum number of jobs to collect in detail.", "500"},
                   {"error-texts", kBool, "Keep error messages and task events, which may contain secrets."}},
         .run = operator_debug},
    };
}

}  // namespace drover::cli
