// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/state.h"

#include "model/device_model.h"
#include "model/gangs.h"
#include "model/held_ports.h"
#include "model/status.h"
#include "server-lite/state/job_kind.h"
#include "server-lite/state/scores.h"

namespace drover::server {
namespace {

template <class Fn>
void each_core(const model::AllocatedResources& resources, Fn&& fn) {
    for (const auto& [name, task] : resources.tasks())
        for (auto core : task.cpu().reserved_cores()) fn(core);
}

void count_tenant(HeldDevice& device, const model::Allocation& alloc, int by) {
    const GpuTenant tenant{alloc.namespace_(), !alloc.isolation().empty()};
    if (by > 0)
        device.tenants.insert(tenant);
    else
        device.tenants.extract(tenant);
}

void count_hardware(NodeUsage& usage, const model::Allocation& alloc, int by) {
    for (const auto& [name, task] : alloc.allocated_resources().tasks()) {
        if (auto& since = usage.devices_since; !task.devices().empty() && alloc.create_time() > 0) {
            if (by > 0)
                since.insert(alloc.create_time());
            else if (const auto found = since.find(alloc.create_time()); found != since.end())
                since.erase(found);
        }
        if (const auto& cpu = task.cpu();
            cpu.has_memory_node() &&
            (usage.bound_memory_mb[cpu.memory_node()] += by * task.memory().memory_mb()) <= 0)
            usage.bound_memory_mb.erase(cpu.memory_node());
        for (const auto& given : task.devices()) {
            const auto prefix = model::group_name(given) + '/';
            for (int i = 0; i < given.device_ids_size(); ++i) {
                const auto held = usage.devices.try_emplace(prefix + given.device_ids(i)).first;
                if (auto& identity = held->second.identity; !identity)
                    identity = std::make_shared<const model::DeviceIdentity>(model::identity_of(given, i));
                if (device_parts(given.share()) < kDeviceParts) count_tenant(held->second, alloc, by);
                if ((held->second.parts += by * device_parts(given.share())) <= 0) usage.devices.erase(held);
            }
        }
    }
}

}  // namespace

bool HeldDevice::admits(const GpuTenant& tenant) const {
    return std::ranges::all_of(tenants, [&](const GpuTenant& other) {
        return other.ns == tenant.ns || (!other.isolated && !tenant.isolated);
    });
}

std::string pair_key(std::string_view a, std::string_view b) {
    std::string key;
    key.reserve(a.size() + 1 + b.size());
    key.append(a);
    key.push_back('\0');
    key.append(b);
    return key;
}

std::string job_key(std::string_view ns, std::string_view id) {
    return pair_key(ns, id);
}

std::string ordered_key(std::string_view partition, uint64_t index) {
    std::array<char, sizeof index> big_endian{};
    for (size_t i = big_endian.size(); i-- > 0; index >>= 8U) big_endian.at(i) = static_cast<char>(index);
    return pair_key(partition, {big_endian.data(), big_endian.size()});
}

std::string newest_first_key(std::string_view partition, int64_t time) {
    return ordered_key(partition, static_cast<uint64_t>(INT64_MAX) - static_cast<uint64_t>(time));
}

std::array<std::string, 4> Jobs::groups(const Row& job) {
    const auto& ns = job.namespace_();
    const auto& token = job.dispatch_idempotency_token();
    return {ordered_key(job.parent_id().empty() ? ns : ns + kChildren, job.modify_index()),
            token.empty() ? "" : token_key(ns, job.parent_id(), token), job.status(),
            is_run(job) ? newest_first_key(ns, job.submit_time()) : ""};
}

std::string Jobs::token_key(std::string_view ns, std::string_view parent, std::string_view token) {
    return pair_key(job_key(ns, parent), token);
}

std::string Volumes::claimant(const Row& volume) {
    std::string first;
    for (const auto& claim : volume.claims()) {
        auto job = job_key(claim.namespace_(), claim.job_id());
        if (!first.empty() && job != first) return std::string(kSeveralJobs);
        first = std::move(job);
    }
    return first;
}

std::string version_key(std::string_view ns, std::string_view id, uint64_t version) {
    auto key = pair_key(pair_key(ns, id), "");
    for (int shift = 56; shift >= 0; shift -= 8) key.push_back(static_cast<char>((version >> shift) & 0xff));
    return key;
}

bool holds_resources(const AllocRecord& record) {
    return (!record.brief.client_terminal && !record.handed_over) || held_for_replacement(record);
}

bool held_for_replacement(const AllocRecord& record) {
    const auto& alloc = record.brief;
    return !alloc.over && !alloc.server_terminal && alloc.client_status == model::kAllocClientFailed &&
           record.job && model::recovers_together(*record.job, record.alloc.task_group());
}

bool is_placement(const AllocRecord* before, const AllocRecord* after) {
    return !before || !after || before->brief.alloc_modify_index != after->brief.alloc_modify_index;
}

void add_usage(NodeUsage& usage, const model::Allocation& alloc) {
    usage.used.add(model::comparable(alloc.allocated_resources()));
    model::each_held_port(alloc.allocated_resources(),
                          [&](const std::string& ip, int64_t port) { usage.ports.emplace(ip, port); });
    count_hardware(usage, alloc, 1);
    each_core(alloc.allocated_resources(), [&](uint32_t core) { usage.cores.insert(core); });
    for (const auto& [name, volume] : alloc.volumes()) {
        if (volume.writes()) usage.writers.emplace(volume.id(), volume.alone());
        if (!volume.csi_plugin().empty())
            usage.csi_volumes.emplace(volume.csi_plugin(), pair_key(alloc.namespace_(), volume.id()));
    }
    ++usage.allocs;
}

void subtract_usage(NodeUsage& usage, const model::Allocation& alloc) {
    usage.used.subtract(model::comparable(alloc.allocated_resources()));
    auto drop = [](auto& set, const auto& value) {
        if (auto found = set.find(value); found != set.end()) set.erase(found);
    };
    model::each_held_port(alloc.allocated_resources(), [&](const std::string& ip, int64_t port) {
        drop(usage.ports, std::pair(ip, port));
    });
    count_hardware(usage, alloc, -1);
    each_core(alloc.allocated_resources(), [&](uint32_t core) { drop(usage.cores, core); });
    for (const auto& [name, volume] : alloc.volumes()) {
        if (volume.writes()) drop(usage.writers, std::pair(volume.id(), volume.alone()));
        if (!volume.csi_plugin().empty())
            drop(usage.csi_volumes,
                 std::pair(volume.csi_plugin(), pair_key(alloc.namespace_(), volume.id())));
    }
    --usage.allocs;
}

JobPtr State::job(std::string_view ns, std::string_view id) const {
    return jobs.get(job_key(ns, id));
}

std::vector<JobPtr> State::job_children(std::string_view ns, std::string_view id) const {
    std::vector<JobPtr> out;
    jobs.scan_prefix(job_key(ns, fmt::format("{}/", id)), [&](std::string_view, const JobPtr& job) {
        if (job->parent_id() == id) out.push_back(job);
    });
    return out;
}

std::vector<JobPtr> State::unfinished_children(std::string_view ns, std::string_view id) const {
    std::vector<JobPtr> out;
    const auto prefix = job_key(ns, fmt::format("{}/", id));
    jobs.index(Jobs::ByStatus).each([&](std::string_view status, const RowKeys& keys) {
        if (status == model::kJobStatusDead) return;
        keys.scan_prefix(prefix, [&](std::string_view key, std::monostate) {
            if (auto child = jobs.get(key); child->parent_id() == id) out.push_back(std::move(child));
        });
    });
    std::ranges::sort(out, {}, &model::Job::id);
    return out;
}

std::vector<RowPtr<Volumes>> State::claimed_volumes(std::string_view ns, std::string_view id) const {
    auto out = volumes.in(Volumes::ByClaimant, job_key(ns, id));
    const auto is_its = [&](const auto& claim) { return claim.namespace_() == ns && claim.job_id() == id; };
    volumes.each_in(Volumes::ByClaimant, Volumes::kSeveralJobs, [&](const RowPtr<Volumes>& volume) {
        if (std::ranges::any_of(volume->claims(), is_its)) out.push_back(volume);
    });
    std::ranges::sort(out, {}, &model::HostVolume::id);
    return out;
}

JobPtr State::job_version(std::string_view ns, std::string_view id, uint64_t version) const {
    auto current = job(ns, id);
    if (current && current->version() == version) return current;
    return versions.get(version_key(ns, id, version));
}

std::vector<JobPtr> State::job_versions(std::string_view ns, std::string_view id) const {
    auto out = versions.in(Versions::ByJob, job_key(ns, id));
    std::reverse(out.begin(), out.end());
    return out;
}

SubmissionPtr State::submission(std::string_view ns, std::string_view id, uint64_t version) const {
    return submissions.get(version_key(ns, id, version));
}
SummaryPtr State::summary(std::string_view ns, std::string_view id) const {
    return summaries.get(job_key(ns, id));
}
EvalPtr State::eval(std::string_view id) const {
    return evals.get(id);
}
NodePtr State::node(std::string_view id) const {
    return nodes.get(id);
}
AllocPtr State::alloc(std::string_view id) const {
    return allocs.get(id);
}
DeploymentPtr State::deployment(std::string_view id) const {
    return deployments.get(id);
}

const model::SchedulerConfiguration& State::config() const {
    const auto* found = config_rows.find("");
    return found ? **found : model::SchedulerConfiguration::default_instance();
}

const model::AutopilotConfiguration& State::autopilot() const {
    const auto* found = autopilot_rows.find("");
    return found ? **found : model::AutopilotConfiguration::default_instance();
}

const NodeUsage& State::usage_of(std::string_view node_id) const {
    static const NodeUsage kNone;
    const auto* found = usage.find(node_id);
    return found ? **found : kNone;
}

const QuotaUse& State::quota_use_of(std::string_view ns) const {
    static const QuotaUse kNone;
    const auto* found = quota_use.find(ns);
    return found ? **found : kNone;
}

std::vector<EvalPtr> State::job_evals(std::string_view ns, std::string_view id) const {
    return evals.in(Evals::ByJob, job_key(ns, id));
}
std::vector<AllocPtr> State::job_allocs(std::string_view ns, std::string_view id) const {
    return allocs.in(Allocs::ByJob, job_key(ns, id));
}
JobPtr State::job_of_live_alloc(std::string_view ns, std::string_view id) const {
    JobPtr job;
    allocs.each_in(Allocs::ByJob, job_key(ns, id), [&](const AllocPtr& record) {
        if (!record->brief.terminal()) job = record->job;
        return !job;
    });
    return job;
}
std::vector<AllocPtr> State::node_allocs(std::string_view node_id) const {
    return allocs.in(Allocs::ByNode, node_id);
}
std::vector<AllocPtr> State::volume_allocs(const model::HostVolume& volume) const {
    auto out = node_allocs(volume.node_id());
    std::erase_if(out, [&](const AllocPtr& record) {
        const auto& given = record->alloc->volumes();
        return model::client_terminal(*record->alloc) ||
               std::none_of(given.begin(), given.end(), [&](const auto& one) {
                   return one.second.id() == volume.id() && one.second.csi_plugin().empty();
               });
    });
    return out;
}
std::vector<AllocPtr> State::eval_allocs(std::string_view eval_id) const {
    return allocs.in(Allocs::ByEval, eval_id);
}
std::vector<DeploymentPtr> State::job_deployments(std::string_view ns, std::string_view id) const {
    return deployments.in(Deployments::ByJob, job_key(ns, id));
}

DeploymentPtr State::latest_deployment(std::string_view ns, std::string_view id) const {
    DeploymentPtr latest;
    for (auto& deployment : job_deployments(ns, id))
        if (!latest || deployment->create_index() > latest->create_index()) latest = deployment;
    return latest;
}

std::optional<uint64_t> State::done_at(std::string_view request_id) const {
    if (request_id.empty()) return std::nullopt;
    const auto found = requests.in(Requests::ById, request_id);
    return found.empty() ? std::nullopt : std::optional(found.front()->index());
}

RowPtr<RootKeys> State::active_root_key() const {
    RowPtr<RootKeys> active;
    root_keys.each([&](std::string_view, const RowPtr<RootKeys>& key) {
        if (key->state() == "active") active = key;
        return !active;
    });
    return active;
}

bool is_cut_off(const model::Node* node) {
    return !node || node->status() == model::kNodeStatusDown ||
           node->status() == model::kNodeStatusDisconnected;
}

bool is_gone(const State& state, const std::string& node_id) {
    const auto node = state.node(node_id);
    return !node || node->status() == model::kNodeStatusDown;
}

bool node_ready(const model::Node& node) {
    return node.status() == model::kNodeStatusReady && !node.has_drain_strategy() &&
           node.scheduling_eligibility() != model::kNodeIneligible;
}

model::Job full_job(const model::Job& job) {
    model::Job out = job;
    out.mutable_update();
    return out;
}

model::Allocation spelled_alloc(const AllocRecord& record) {
    model::Allocation out = record.alloc.whole();
    if (out.has_metrics()) unpack_scores(*out.mutable_metrics());
    return out;
}

model::Allocation full_alloc(const AllocRecord& record) {
    model::Allocation out = spelled_alloc(record);
    if (record.job) *out.mutable_job() = full_job(*record.job);
    return out;
}

model::AllocationListStub alloc_stub(const AllocRecord& record) {
    auto a = record.alloc.without(kAllocMetrics | kAllocResources);
    model::AllocationListStub stub;
    stub.set_id(a.id());
    stub.set_eval_id(a.eval_id());
    stub.set_name(a.name());
    stub.set_namespace_(a.namespace_());
    stub.set_node_id(a.node_id());
    stub.set_node_name(a.node_name());
    stub.set_job_id(a.job_id());
    if (record.job) {
        stub.set_job_type(record.job->type());
        stub.set_job_version(record.job->version());
    }
    stub.set_task_group(a.task_group());
    stub.set_desired_status(a.desired_status());
    stub.set_desired_description(a.desired_description());
    stub.set_client_status(a.client_status());
    stub.set_client_description(a.client_description());
    stub.mutable_task_states()->swap(*a.mutable_task_states());
    if (a.has_deployment_status()) *stub.mutable_deployment_status() = a.deployment_status();
    stub.set_followup_eval_id(a.followup_eval_id());
    stub.set_next_allocation(a.next_allocation());
    if (a.has_reschedule_tracker()) *stub.mutable_reschedule_tracker() = a.reschedule_tracker();
    *stub.mutable_preempted_allocations() = a.preempted_allocations();
    stub.set_preempted_by_allocation(a.preempted_by_allocation());
    stub.set_create_index(a.create_index());
    stub.set_modify_index(a.modify_index());
    stub.set_create_time(a.create_time());
    stub.set_modify_time(a.modify_time());
    return stub;
}

}  // namespace drover::server
