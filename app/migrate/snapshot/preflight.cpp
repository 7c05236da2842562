// SPDX-License-Identifier: Apache-2.0
// See preflight.h.
#include "migrate/snapshot/preflight.h"

#include <re2/re2.h>

#include "base/clock.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "model/status.h"
#include "model/template_restart.h"
#include "model/validate.h"
#include "server-lite/serving/canaries.h"

namespace drover::migrate {
namespace {

// A node has no servers from when Nomad's stop until it has moved. A shorter limit on that time is unsafe.
constexpr int64_t kSafeOutageNs = 10 * kMinute;
constexpr int64_t kDefaultTemplateRetryNs = 5 * kMinute;

// Returns how long templates retry without servers, or 0 for a day or more.
int64_t retry_duration(const agentconfig::Retry& retry) {
    constexpr int64_t kForever = 24 * kHour, kAttemptsMax = 100'000;
    const int64_t longest = retry.max_backoff() > 0 ? std::min(retry.max_backoff(), kForever) : kForever;
    int64_t total = 0, backoff = std::clamp<int64_t>(retry.backoff(), 1, longest);
    for (int64_t i = 0; i < std::min(retry.attempts(), kAttemptsMax) && total < kForever; ++i)
        total += std::exchange(backoff, std::min(2 * backoff, longest));
    return total < kForever ? total : 0;
}

bool reads_from_servers(const model::Template& one) {
    const auto& text = one.embedded_tmpl();
    // The text of a template with a `source` is only on the node.
    return !one.once() && (!one.source_path().empty() || text.find("nomadVar") != std::string::npos ||
                           text.find("nomadService") != std::string::npos);
}

// Recognizes certificates, dynamic credentials and writes. Nomad stores no leases, so drover gets new ones.
bool restarts_on_new_lease(const model::Template& one) {
    static const RE2 leased(R"(\{\{[^}]*\b(pkiCert\b|secret\s[^}|]*(/creds/|/sts/|/issue/|["`]\w+=)))");
    return one.change_mode() == "restart" && !one.once() &&
           RE2::PartialMatch(
               replace_all(one.embedded_tmpl(), one.left_delim().empty() ? "{{" : one.left_delim(), "{{"),
               leased);
}

bool restarts_in_turn(const model::TaskGroup& group) {
    for (const auto& task : group.tasks())
        for (const auto& one : task.templates())
            if (one.change_mode() == "restart" && !one.once()) return model::uses_rolling_restart(group);
    return false;
}

// Returns why the task would restart, or "".
std::string restart_reason(const server::State& state, const server::AllocRecord& record,
                           const model::Task& task) {
    const auto node = state.node(record.brief.node_id);
    if (server::is_cut_off(node.get())) return "the node is not connected";
    if (const auto kernel = node->attributes().find("kernel.name");
        kernel != node->attributes().end() && kernel->second != "linux")
        return "drover runs only on Linux";
    if (record.brief.server_terminal) return "the allocation is stopping; wait for it";
    if (record.brief.client_status == model::kAllocClientPending)
        return "the allocation is starting; wait for it";
    if (task.driver() == "qemu") return "qemu tasks cannot be adopted; drain the node";
    if (std::ranges::any_of(task.templates(), restarts_on_new_lease))
        return "its template gets new credentials from Vault, which restarts it once";
    return "";
}

// Describes an active deployment, and the command that helps it finish.
std::string deployment_advice(const model::Deployment& deployment) {
    if (deployment.status() == model::kDeploymentPaused)
        return "is paused. Before the move, fail it or resume it: nomad deployment resume";
    for (const auto& [name, group] : deployment.task_groups())
        if (server::awaits_promotion(group) && !group.auto_promote())
            return "awaits promotion. Before the move, fail it or promote its healthy canaries: nomad "
                   "deployment promote";
    return fmt::format("is {}. Before the move, let it finish: nomad deployment status -monitor",
                       deployment.status());
}

std::string job_label_of(std::string_view id, std::string_view ns) {
    return fmt::format("Job {:?} in namespace {:?}", id, ns);
}

class Preflight {
 public:
    Preflight(const server::State& state, Report& report) : state_(state), report_(report) {}

    void run(const std::vector<NamedConfig>& configs) {
        state_.jobs.each([&](std::string_view, const server::JobPtr& job) { check_job(*job); });
        state_.allocs.each([&](std::string_view, const server::AllocPtr& record) { check_alloc(*record); });
        note_unfinished_work();
        state_.variables.each([&](std::string_view, const auto& variable) {
            const auto& meta = variable->meta();
            time_limit(
                fmt::format("The lock on {:?} in namespace {:?} expires", meta.path(), meta.namespace_()),
                meta.lock().ttl(), "Release it, or raise its TTL.");
        });
        bool has_server = false, has_client = false;
        for (const auto& [path, config] : configs) {
            if (config.server().enabled()) check_server(path, config);
            if (config.client().enabled()) check_client(path, config);
            has_server |= config.server().enabled();
            has_client |= config.client().enabled();
        }
        if (!state_.nodes.empty())
            report_.notes.insert(
                "Some checks need the node. On each client, run: drover migrate node -dry-run");
        if (!has_server) report_.notes.insert("No server configuration was checked. Pass one with -config.");
        if (!has_client) {
            report_.notes.insert(
                "No client configuration was checked, nor whether tasks could start again. Pass one with "
                "-config.");
            check_templates(kDefaultTemplateRetryNs);
        }
        report_.notes.insert(
            "Stopping Nomad must end only its agent. With systemd, its unit needs KillMode=process.");
    }

 private:
    void time_limit(const std::string& event, int64_t ns, std::string_view remedy) {
        if (ns <= 0) return;
        const auto text = fmt::format("{} after {} without servers.", event, format_duration(ns));
        if (ns < kSafeOutageNs)
            report_.risks.insert(fmt::format("{} {}", text, remedy));
        else
            report_.notes.insert(text);
    }

    // Deployments and drains survive the move, but make no progress while the cluster is on hold.
    void note_unfinished_work() {
        state_.deployments.each([&](std::string_view, const server::DeploymentPtr& deployment) {
            if (!model::deployment_active(deployment->status())) return;
            report_.notes.insert(fmt::format("{}: its deployment {} {}",
                                             job_label_of(deployment->job_id(), deployment->namespace_()),
                                             deployment_advice(*deployment), deployment->id()));
        });
        state_.nodes.each([&](std::string_view, const server::NodePtr& node) {
            if (!node->has_drain_strategy()) return;
            report_.notes.insert(fmt::format(
                "Node {:?} is draining. Before the move, let the drain finish: nomad node drain -monitor {}",
                node->name(), node->id()));
        });
    }

    void check_job(const model::Job& job) {
        if (job.status() == model::kJobStatusDead) return;
        regions_.insert(job.region());
        for (const auto& group : job.task_groups())  // only Nomad 1.9 stores and applies these
            if (group.max_client_disconnect() > 0 || group.stop_after_client_disconnect() > 0 ||
                group.prevent_reschedule_on_lost())
                report_.risks.insert(
                    job_label(job) +
                    ": drover ignores max_client_disconnect, "
                    "stop_after_client_disconnect and prevent_reschedule_on_lost. Use a disconnect block.");
        if (std::ranges::any_of(job.task_groups(), restarts_in_turn))
            report_.notes.insert(
                job_label(job) +
                ": a template change restarts its allocations in turn, not all at once. To "
                "turn that off, set template_deadline = \"0s\" in its update block after the move.");
        for (const auto& error : model::validation_errors(job, {model::kCorePriority, INT32_MAX}))
            report_.risks.insert(fmt::format("{} is not valid in drover: {}", job_label(job), trim(error)));
    }

    void check_alloc(const server::AllocRecord& record) {
        const auto* group = model::find_group(*record.job, record.alloc.task_group());
        if (record.brief.client_terminal || !group) return;
        const auto job = job_label(*record.job);
        time_limit(fmt::format("{}: group {:?} stops", job, group->name()),
                   group->disconnect().stop_on_client_after(), "Raise or remove stop_on_client_after.");
        const auto in_consul = [](const model::Service& service) { return service.provider() == "consul"; };
        uses_consul_ |= std::ranges::any_of(group->services(), in_consul);
        const auto& states = record.alloc->task_states();
        for (const auto& task : group->tasks()) {
            if (states.contains(task.name()) && states.at(task.name()).state() == model::kTaskStateDead)
                continue;
            if (const auto reason = restart_reason(state_, record, task); !reason.empty())
                report_.restarts.insert(fmt::format("{}: task {:?} of allocation {} on node {:?}: {}.", job,
                                                    task.name(), short_id(record.brief.id),
                                                    record.alloc->node_name(), reason));
            uses_consul_ |= std::ranges::any_of(task.services(), in_consul);
            if (std::ranges::any_of(task.templates(), reads_from_servers)) template_jobs_.insert(job);
            for (const auto& identity : task.identities())  // Nomad renews them at about half their TTL
                if (identity.file() || identity.env())
                    time_limit(fmt::format("{}: identity {:?} can expire", job, identity.name()),
                               identity.ttl() / 2, "Raise its ttl.");
        }
    }

    void check_templates(int64_t retry_ns) {
        for (const auto& job : template_jobs_)
            time_limit(
                job + ": templates that read variables or services fail their task", retry_ns,
                "Set client.template.nomad_retry.attempts = 0 in Nomad, and pass that file with -config.");
    }

    void check_server(const std::string& path, const agentconfig::AgentConfig& config) {
        if (!state_.access_tokens.empty() && !config.acl().enabled())
            report_.risks.insert(path + ": the cluster has ACL tokens, but acl.enabled is not set.");
        if (!regions_.empty() && !regions_.contains(config.region()))
            report_.risks.insert(fmt::format("{}: region is {:?}, but the jobs are in {:?}.", path,
                                             config.region(), *regions_.begin()));
        if (config.server().log().engine() == "etcd")
            report_.risks.insert(path + ": the import writes a Raft log. Switch to etcd after the move.");
        if (!config.server().authoritative_region().empty())
            report_.notes.insert(path + ": drover cannot federate with regions that still run Nomad.");
        if (config.leave_on_interrupt() || config.leave_on_terminate())
            report_.risks.insert(
                path +
                ": a stopping server leaves Nomad's cluster, which makes it harder to go back. Remove "
                "leave_on_interrupt and leave_on_terminate, and restart Nomad.");
    }

    void check_client(const std::string& path, const agentconfig::AgentConfig& config) {
        if (config.client().has_drain_on_shutdown() &&
            (config.leave_on_interrupt() || config.leave_on_terminate()))
            report_.risks.insert(path +
                                 ": drain_on_shutdown stops the tasks when the agent stops. Remove it, "
                                 "end Nomad's agent with SIGKILL, and start it again.");
        if (uses_consul_ && config.consul().empty())
            report_.risks.insert(path +
                                 ": jobs register services in Consul, which drover uses only if it is "
                                 "configured. Add a consul block.");
        check_templates(retry_duration(config.client().template_().nomad_retry()));
    }

    const server::State& state_;
    Report& report_;
    std::set<std::string> regions_;
    std::set<std::string> template_jobs_;  // running jobs whose templates need the servers
    bool uses_consul_ = false;
};

}  // namespace

std::string job_label(const model::Job& job) {
    return job_label_of(job.id(), job.namespace_());
}

void run_preflight(const server::State& state, const std::vector<NamedConfig>& configs, Report& report) {
    Preflight(state, report).run(configs);
}

}  // namespace drover::migrate
