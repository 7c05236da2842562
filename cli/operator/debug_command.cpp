// SPDX-License-Identifier: Apache-2.0
// operator debug: asks the API for what a report needs and writes it into one archive. It never asks for
// variables, tokens, the text of job files or the files and output of tasks; all else but the metrics, which
// hold only names and numbers, goes through debug_redact.h.
#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/version.h"
#include "cli/operator/debug_redact.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/json/json.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int64_t kDebugAnswerMs = 20'000;
constexpr size_t kDebugLogBytesMax = 64u << 20;

constexpr std::pair<std::string_view, std::string_view> kDebugAnswers[] = {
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

    // Gives the answer as it came. One that cannot be had is noted: a cluster in trouble is what this is for.
    Result<std::string> add(const std::string& name, std::string_view path, api::QueryParams query = {}) {
        query.emplace_back("stale", "true");
        auto reply = client_.get(path, query);
        auto text = reply ? redacted_answer(reply->body, errors_) : Result<std::string>(reply.error());
        keep(name + ".json", text);
        if (!text) return text;
        return std::move(reply->body);
    }

    void add_metrics(const std::string& name) {
        const auto reply = client_.get("/v1/metrics");
        keep(name, reply ? Result<std::string>(reply->body) : Result<std::string>(reply.error()));
    }

    // Those that are not well come first.
    void add_nodes(size_t most) {
        auto nodes = listed<model::NodeListStub>("nodes", "/v1/nodes");
        std::ranges::stable_partition(nodes, [](const auto& node) { return node.status() != "ready"; });
        cut(nodes, most, "nodes");
        for (const auto& node : nodes) {
            const auto id = api::escape_segment(node.id());
            (void)add("nodes/" + id + "/node", "/v1/node/" + id);
            if (node.status() != "ready") continue;
            if (add("nodes/" + id + "/stats", "/v1/client/stats", {{"node_id", node.id()}}))
                (void)add("nodes/" + id + "/plugins", "/v1/plugins", {{"node_id", node.id()}});
        }
    }

    // Those that changed last come first.
    void add_jobs(size_t most) {
        auto jobs = listed<model::JobListStub>("jobs", "/v1/jobs");
        std::ranges::stable_sort(jobs, std::greater<>(), &model::JobListStub::modify_index);
        cut(jobs, most, "jobs");
        for (const auto& job : jobs)
            (void)add(fmt::format("jobs/{}/{}", api::escape_segment(job.namespace_()),
                                  api::escape_segment(job.id())),
                      job_path(job.id()), {{"namespace", job.namespace_()}});
    }

    // The stream is of frames, {"Data":"<base64>"}, with an empty one each second.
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
        if (!followed) keep("agent/log.jsonl", followed.error());
        if (followed || !lines.empty()) keep("agent/log.jsonl", redacted_log(lines, errors_));
    }

    std::map<std::string, std::string> files;
    std::vector<std::string> missing;

 private:
    void keep(const std::string& name, const Result<std::string>& text) {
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
    void cut(std::vector<Stub>& stubs, size_t most, std::string_view what) {
        if (stubs.size() <= most) return;
        missing.push_back(
            fmt::format("{0}/: {1} of {2} are beyond -max-{0}", what, stubs.size() - most, stubs.size()));
        stubs.resize(most);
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
    DebugReport report(client, texts ? ErrorTexts::Kept : ErrorTexts::LeftOut);
    DROVER_CHECK(
        report.add("agent/self", "/v1/agent/self"));  // without this the address or the token is wrong
    report.add_metrics("agent/metrics-before.json");
    if (const int64_t duration = in.number("duration"); duration > 0) {
        in.io.line(fmt::format("Following the agent's log for {}", format_duration(duration)));
        report.add_log(in.text("log-level"), duration);
    }
    report.add_metrics("agent/metrics-after.json");
    for (const auto& [name, path] : kDebugAnswers)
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
    const auto usual = make_client(in);
    if (!usual) return kExitError;
    auto options = usual->options();
    options.read_timeout_ms = kDebugAnswerMs;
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

void add_debug_verb(std::vector<Command>& all) {
    all.push_back(
        {.name = "operator debug",
         .synopsis = "Collects what a report needs into one archive, without secrets",
         .usage = "[options]",
         .description =
             "The agent's settings, metrics and log, and the cluster's servers, nodes, jobs, allocations, "
             "evaluations and deployments. Names, addresses, states and numbers are kept. Variables, tokens, "
             "and the values of env, meta, config, templates and artifacts are left out.",
         .flags = {{"output", kText, "The file to write. Default: drover-debug-<time>.tar.gz."},
                   {"duration", FlagKind::Duration, "For how long the agent's log is followed.", "10s"},
                   {"log-level", kText, "From which level on.", "debug"},
                   {"max-nodes", kInt, "Of how many nodes the details are collected.", "50"},
                   {"max-jobs", kInt, "Of how many jobs the details are collected.", "500"},
                   {"error-texts", kBool,
                    "Keep the texts of errors and task events. They may quote secrets."}},
         .run = operator_debug});
}

}  // namespace drover::cli
