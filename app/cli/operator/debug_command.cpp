// SPDX-License-Identifier: Apache-2.0
// `operator debug`: collects API responses into an archive. It never requests variables, tokens, job sources,
// or task files and logs. Everything is redacted (debug_redact.h) except metrics, which hold only names and
// numbers.
#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <unistd.h>

#include <future>
#include <thread>

#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/version.h"
#include "cli/framework/node_lookup.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/operator/debug_redact.h"
#include "cli/operator/debug_sources.h"
#include "model/json/json.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr int64_t kDebugTimeoutMs = 20'000;
constexpr int64_t kDebugSnapshotsMax = 1000;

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

// An agent whose log is recorded.
struct DebugAgent {
    std::string folder;
    api::QueryParams query;  // selects the agent; empty for the contacted one

    api::QueryParams with(api::QueryParams more) const {
        more.insert(more.end(), query.begin(), query.end());
        return more;
    }
};

std::vector<std::string> comma_list(const Invocation& in, std::string_view flag) {
    std::vector<std::string> items;
    for (const auto& item : split(in.text(flag), ','))
        if (!trim(item).empty()) items.emplace_back(trim(item));
    return items;
}

class DebugReport {
 public:
    DebugReport(Invocation& in, api::Client& client)
        : in_(in), client_(client), errors_(in.on("error-texts") ? ErrorTexts::Kept : ErrorTexts::Redacted) {}

    // Fetches an API path, adds the redacted response to the archive, and returns the unredacted one. A
    // failed request is recorded but does not end the collection, because the cluster is likely to be
    // unhealthy.
    Result<std::string> add(const std::string& name, std::string_view path, api::QueryParams query = {}) {
        if (in_.on("stale")) query.emplace_back("stale", "true");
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

    // Selects up to -max-nodes nodes by -node-id and -node-class, preferring those that are not ready.
    Result<std::vector<model::NodeListStub>> select_nodes() {
        auto nodes = listed<model::NodeListStub>("nodes", "/v1/nodes");
        if (const auto wanted = in_.text("node-class"); !wanted.empty()) {
            std::erase_if(nodes, [&](const auto& node) { return node.node_class() != wanted; });
            if (nodes.empty()) return make_error(Code::NotFound, "no node with class {:?} found", wanted);
        }
        if (in_.given("node-id") && in_.text("node-id") != "all") {
            std::set<std::string> ids;
            for (const auto& prefix : comma_list(in_, "node-id")) {
                const auto matches = matching_nodes(nodes, prefix);
                if (matches.empty())
                    return make_error(Code::NotFound, "no node with prefix {:?} found", prefix);
                for (const auto& node : matches) ids.insert(node.id());
            }
            std::erase_if(nodes, [&](const auto& node) { return !ids.contains(node.id()); });
        }
        std::ranges::stable_partition(nodes, [](const auto& node) { return node.status() != "ready"; });
        truncate(nodes, static_cast<size_t>(in_.number("max-nodes")), "nodes");
        return nodes;
    }

    // Returns the contacted agent, and the servers and nodes that flags select.
    Result<std::vector<DebugAgent>> select_agents(const std::vector<model::NodeListStub>& nodes) {
        std::vector<DebugAgent> agents = {{"agent", {}}};
        auto servers = comma_list(in_, "server-id");
        if (std::erase(servers, "all") > 0) {
            model::ServerMembers members;
            DROVER_CHECK(client_.get_message("/v1/agent/members", members).context("list the servers"));
            const auto& region =
                client_.options().region.empty() ? members.server_region() : client_.options().region;
            for (const auto& member : members.members())
                if (member.name().ends_with("." + region) && member.status() != "left")
                    servers.push_back(member.name());
        }
        for (const auto& name : servers)
            agents.push_back({"servers/" + api::escape_segment(name), {{"server_id", name}}});
        if (in_.given("node-id") || in_.given("node-class"))
            for (const auto& node : nodes)
                agents.push_back({"nodes/" + api::escape_segment(node.id()), {{"node_id", node.id()}}});
        return agents;
    }

    void add_nodes(const std::vector<model::NodeListStub>& nodes) {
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

    // Records the agents' logs and the events for -duration, and takes a snapshot at each -interval
    // meanwhile.
    void record(const std::vector<DebugAgent>& agents) {
        const int64_t start = mono_now(), end = start + in_.number("duration");
        const api::QueryParams query = {
            {"log_level", in_.text("log-level")},
            {"log_json", "true"},
            {"log_include_location", fmt::to_string(in_.on("log-include-location"))}};
        std::map<std::string, std::future<Recording>> streams;
        for (const auto& agent : agents)
            if (auto& stream = streams[agent.folder + "/log.jsonl"]; !stream.valid())
                stream = std::async(std::launch::async, record_log, client_.options(), "/v1/agent/monitor",
                                    agent.with(query), end);
        auto topics = comma_list(in_, "event-topic");
        std::erase(topics, "none");
        if (std::erase(topics, "all") > 0) topics.emplace_back("*");
        if (!topics.empty())
            streams["events.jsonl"] = std::async(std::launch::async, record_events, client_.options(), topics,
                                                 static_cast<uint64_t>(in_.number("event-index")), end);
        const int64_t interval = in_.number("interval");
        for (int64_t n = 1; n * interval < end - start && (n == 1 || mono_now() < end); ++n) {
            std::this_thread::sleep_for(std::chrono::nanoseconds(start + n * interval - mono_now()));
            const auto folder = fmt::format("interval/{:04}/", n);
            add_metrics(folder + "metrics.json");
            for (const std::string list : {"allocations", "deployments", "evaluations", "jobs", "nodes"})
                (void)add(folder + list, "/v1/" + list, {{"namespace", "*"}});
        }
        for (auto& [name, stream] : streams) store_recording(name, stream.get(), redacted_log);
    }

    // Adds an agent's log file or journal, if a flag asks for it.
    void add_past_log(const DebugAgent& agent) {
        api::QueryParams query = {{"on_disk", "true"}};
        if (const int64_t age = in_.number("log-lookback"); age > 0)
            query = {{"service_name", "drover"}, {"logs_since", format_duration(age)}};
        else if (!in_.on("log-file-export"))
            return;
        store_recording(
            agent.folder + "/export.log",
            record_log(client_.options(), "/v1/agent/monitor/export", agent.with(query), INT64_MAX),
            redacted_export);
    }

    void add_consul_and_vault() {
        for (const auto& [name, response] : query_consul_and_vault(in_))
            store(name + ".json", response ? redacted_response(*response, errors_) : response);
    }

    std::map<std::string, std::string> files;
    std::vector<std::string> missing;

 private:
    void store(const std::string& name, const Result<std::string>& text) {
        if (text && in_.on("verbose")) in_.io.line("Collected " + name);
        if (text)
            files[name] = *text;
        else
            missing.push_back(name + ": " + replace_all(text.error().message(), client_.address(), ""));
    }

    void store_recording(const std::string& name, const Recording& recording,
                         std::string (*redact)(std::string_view, ErrorTexts)) {
        if (!recording.status) store(name, recording.status.error());
        if (recording.status || !recording.text.empty()) store(name, redact(recording.text, errors_));
    }

    template <class Stub>
    std::vector<Stub> listed(const std::string& name, std::string_view path) {
        return read_list<Stub>(add(name, path, {{"namespace", "*"}}).value_or("[]"))
            .value_or(std::vector<Stub>());
    }

    template <class Stub>
    void truncate(std::vector<Stub>& stubs, size_t limit, std::string_view what) {
        if (stubs.size() <= limit) return;
        missing.push_back(fmt::format("{0}/: {1} of {2} omitted because of -max-{0}", what,
                                      stubs.size() - limit, stubs.size()));
        stubs.resize(limit);
    }

    Invocation& in_;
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
    DebugReport report(in, client);
    DROVER_CHECK(
        report.add("agent/self", "/v1/agent/self"));  // a failure here means a wrong address or token
    DROVER_TRY(const auto nodes, report.select_nodes());
    DROVER_TRY(const auto agents, report.select_agents(nodes));
    report.add_metrics("agent/metrics-before.json");
    if (const int64_t duration = in.number("duration"); duration > 0) {
        in.io.line(fmt::format("Following the agent's log for {}", format_duration(duration)));
        report.record(agents);
    }
    report.add_metrics("agent/metrics-after.json");
    for (const auto& [name, path] : kDebugEndpoints)
        (void)report.add(std::string(name), path, {{"namespace", "*"}});
    for (const auto& agent : agents) {
        report.add_past_log(agent);
        if (!agent.query.empty()) (void)report.add(agent.folder + "/host", "/v1/agent/host", agent.query);
    }
    report.add_consul_and_vault();
    report.add_nodes(nodes);
    report.add_jobs(static_cast<size_t>(in.number("max-jobs")));
    const int64_t now = in.io.clock();
    auto& index = report.files["README.txt"];
    index = fmt::format("Collected by drover {} at {}.\nError messages are {}.\n", kVersion,
                        format_rfc3339(now), texts ? "included, and may contain secrets" : "left out");
    for (const auto& what : report.missing) {
        in.io.warn_line("Not collected: " + what);
        index += "Not collected: " + what + "\n";
    }
    return write_debug_archive(fd, report.files, now);
}

int operator_debug(Invocation& in) {
    for (const char* flag : {"duration", "event-index", "log-lookback", "max-jobs", "max-nodes"})
        if (in.number(flag) < 0) return usage_error(in, fmt::format("-{} cannot be negative", flag));
    if (in.number("interval") <= in.number("duration") / kDebugSnapshotsMax)
        return usage_error(in,
                           fmt::format("-interval must be more than 1/{} of -duration", kDebugSnapshotsMax));
    if (in.on("log-file-export") && in.number("log-lookback") > 0)
        return usage_error(in, "-log-file-export and -log-lookback cannot be combined");
    const auto default_client = make_client(in);
    if (!default_client) return kExitError;
    auto options = default_client->at_available_server().options();
    options.read_timeout_ms = kDebugTimeoutMs;
    auto client = api::Client::create(std::move(options));
    if (!client) return fail_text(in, client.error());
    const auto name = in.given("output") ? in.text("output")
                                         : fmt::format("drover-debug-{}.tar.gz", in.io.clock() / kSecond);
    const UniqueFd file(::open(name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!file) return fail(in, "Error creating the archive: {}", Error::from_errno("open " + name).message());
    if (const auto done = collect_debug(in, *client, file.get()); !done) {
        ::unlink(name.c_str());
        return fail(in, "Error collecting the report: {}", done.error());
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
         .flags =
             {{"output", kText, "The file to write. Default: drover-debug-<time>.tar.gz."},
              {"duration", kDuration, "How long to record the agent's log.", "10s"},
              {"log-level", kText, "The lowest log level to record.", "debug"},
              {"max-nodes", kInt, "The maximum number of nodes to collect in detail.", "50"},
              {"max-jobs", kInt, "The maximum number of jobs to collect in detail.", "500"},
              {"error-texts", kBool, "Keep error messages and task events, which may contain secrets."},
              {"interval", kDuration, "The time between snapshots of the cluster during -duration.", "30s"},
              {"server-id", kText, "Also record these servers: names separated by commas, leader or all."},
              {"node-id", kText,
               "Collect and record these nodes: names or ID prefixes separated by commas, or all."},
              {"node-class", kText, "Collect and record the nodes of this class."},
              {"log-include-location", kBool, "Add the source file and line to each log line.", "true"},
              {"log-file-export", kBool, "Add each recorded agent's log file."},
              {"log-lookback", kDuration, "Add this much of each recorded agent's journal.", "0s"},
              {"event-topic", kText, "Record these events: Topic[:key] separated by commas, all or none.",
               "none"},
              {"event-index", kInt, "The index of the first event to record.", "0"},
              {"stale", kBool, "Allow any server to respond, so that no leader is needed.", "true"},
              {"verbose", kBool, "Print the name of each collected file."},
              {"pprof-duration", kDuration, kIgnoredFlagHelp},
              {"pprof-interval", kDuration, kIgnoredFlagHelp},
              {"consul-http-addr", kText,
               "The address of a Consul agent to query. Default: CONSUL_HTTP_ADDR."},
              {"consul-token", kText, "The Consul token. Default: CONSUL_HTTP_TOKEN."},
              {"consul-token-file", kText, "A file with the Consul token. Default: CONSUL_HTTP_TOKEN_FILE."},
              {"consul-ca-cert", kText, "The CA file for Consul. Default: CONSUL_CACERT."},
              {"consul-ca-path", kText, "The CA directory for Consul. Default: CONSUL_CAPATH."},
              {"consul-client-cert", kText, "The certificate for Consul. Default: CONSUL_CLIENT_CERT."},
              {"consul-client-key", kText, "Its private key. Default: CONSUL_CLIENT_KEY."},
              {"vault-address", kText, "The address of a Vault server to query. Default: VAULT_ADDR."},
              {"vault-token", kText, "The Vault token. Default: VAULT_TOKEN."},
              {"vault-ca-cert", kText, "The CA file for Vault. Default: VAULT_CACERT."},
              {"vault-ca-path", kText, "The CA directory for Vault. Default: VAULT_CAPATH."},
              {"vault-client-cert", kText, "The certificate for Vault. Default: VAULT_CLIENT_CERT."},
              {"vault-client-key", kText, "Its private key. Default: VAULT_CLIENT_KEY."}},
         .run = operator_debug},
    };
}

}  // namespace drover::cli
