// SPDX-License-Identifier: Apache-2.0
// Every request, response and timer changes the state and then calls reconcile(), which takes the next steps.
#include "agent/devices/device_claims.h"

#include "agent/common/strand.h"
#include "agent/devices/device_assignments.h"
#include "agent/store/store.h"
#include "base/backoff.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

using Record = DeviceClaims::Record;
using Lock = std::lock_guard<std::mutex>;

constexpr std::string_view kClaimLog = "client.device_mgr";
constexpr int64_t kPluginPollNs = 50 * kMillisecond;
constexpr int kUnknownOutcomesMax = 3;  // more would let one task crash its plugin for ever
constexpr size_t kReleaseErrorBytesMax = 512;
constexpr int kReportedClaimsMax = 32;

std::pair<std::string, std::string> task_key(const Record& record) {
    return {record.alloc_id(), record.task()};
}
auto claim_key(const Record& record) {
    return std::pair(task_key(record), record.plugin());
}

std::string device_label(const model::AllocatedDeviceResource& device) {
    return fmt::format("{}/{}/{}[{}]", device.vendor(), device.type(), device.name(), device.device_ids(0));
}

std::string device_labels(const Record& record) {
    std::vector<std::string> labels;
    for (const auto& device : record.devices()) labels.push_back(device_label(device));
    return join(labels, ", ");
}

bool has_code(const Status& status, Code code) {
    return !status && status.error().code() == code;
}

Error prepare_failure(const Record& record, const std::string& why, Retry retry) {
    return Error(Code::FailedPrecondition,
                 fmt::format("failed to prepare device {}: {}", device_labels(record), why), retry);
}

}  // namespace

std::string DeviceClaims::Claim::problem() const {
    if (record.devices().empty()) return "";
    return orphaned_at != 0 ? "the agent has no record of the task, which may still be running"
                            : record.release_error();
}

void DeviceClaims::Start::wait(std::string why) {
    if (std::exchange(reason, why) != why) on_wait(std::move(why));
}

DeviceClaims::DeviceClaims(boost::asio::io_context& io, Store& store, DeviceSources sources,
                           std::string boot_id, std::function<void()> on_change, ClaimTiming timing)
    : io_(io),
      store_(store),
      sources_(std::move(sources)),
      boot_id_(std::move(boot_id)),
      on_change_(std::move(on_change)),
      timing_(timing),
      timer_(io) {}

// ---- requests

void DeviceClaims::load(const std::vector<std::string>& stored,
                        const std::function<bool(const std::string&)>& is_known) {
    const auto is_single = [](const auto& device) {
        return device.device_ids_size() == 1 && device.cards_size() == 1;
    };
    const Lock lock(mutex_);
    for (const auto& bytes : stored) {
        const auto claim = std::make_shared<Claim>();
        auto& record = claim->record;
        if (!record.ParseFromString(bytes) || !std::ranges::all_of(record.devices(), is_single)) {
            log::error(kClaimLog, "cannot read a stored device claim; its devices will not be released");
            continue;
        }
        claims_[claim_key(record)] = claim;
        if (record.ended_at() != 0 || is_known(record.alloc_id())) continue;
        claim->orphaned_at = unix_now();
        if (record.only_slots()) erase(*claim);
    }
    reconcile();
}

void DeviceClaims::begin_releases(Leftovers leftovers) {
    const Lock lock(mutex_);
    leftovers_ = std::move(leftovers);
    releasing_ = true;
    reconcile();
}

void DeviceClaims::stop(int64_t wait_ns) {
    const auto is_releasing = [](const auto& entry) {
        return entry.second->record.ended_at() != 0 && entry.second->problem().empty();
    };
    std::unique_lock lock(mutex_);
    reconciled_.wait_for(lock, std::chrono::nanoseconds(wait_ns),
                         [&] { return std::ranges::none_of(claims_, is_releasing); });
    stopped_ = true;
    timer_.cancel();
}

void DeviceClaims::prepare(const Record& task, std::function<void(std::string)> on_wait, Done<void> done) {
    const Lock lock(mutex_);
    adoptions_.erase(task_key(task));
    for (const auto& claim : claims_of(task)) {
        claim->orphaned_at = 0;
        if (claim->adopted) erase(*claim);
    }
    starts_.insert_or_assign(task_key(task), Start{task, {}, std::move(on_wait), std::move(done)});
    reconcile();
}

void DeviceClaims::cancel(const Record& task) {
    const Lock lock(mutex_);
    if (const auto start = starts_.extract(task_key(task)))
        start.mapped().done(Error(Code::Aborted, "cancelled by a stop request"));
}

void DeviceClaims::adopt(const Record& task) {
    const Lock lock(mutex_);
    for (const auto& claim : claims_of(task)) claim->orphaned_at = 0;
    adoptions_[task_key(task)] = task;
    reconcile();
}

void DeviceClaims::release(const Record& task) {
    const Lock lock(mutex_);
    if (const auto adoption = adoptions_.extract(task_key(task))) advance_adoption(adoption.mapped());
    for (const auto& claim : claims_of(task)) {
        if (claim->record.ended_at() != 0) continue;
        // A plugin that may never have prepared anything must not leave a claim behind if it is gone.
        if (const auto plugin = find_plugin(claim->record.plugin());
            claim->adopted && !(plugin && plugin->is_running() && plugin->may_prepare())) {
            erase(*claim);
            continue;
        }
        claim->adopted = false;
        claim->orphaned_at = 0;
        claim->record.set_ended_at(unix_now());
        save(claim);
    }
    reconcile();
}

bool DeviceClaims::abandon(const std::string& device_id) {
    const Lock lock(mutex_);
    bool found = false;
    for (const auto& [key, claim] : claims_) {
        auto& devices = *claim->record.mutable_devices();
        const auto is_named = [&](const auto& device) { return device.device_ids(0) == device_id; };
        if (claim->problem().empty() || std::none_of(devices.begin(), devices.end(), is_named)) continue;
        devices.erase(std::remove_if(devices.begin(), devices.end(), is_named), devices.end());
        log::warn(kClaimLog, "an operator returned a device to service without its release",
                  {{"device", device_id}, {"plugin", key.second}, {"alloc_id", claim->record.alloc_id()}});
        save(claim);
        found = true;
    }
    reconcile();
    return found;
}

// ---- reports

std::vector<int64_t> DeviceClaims::slots_of(const sdk::DeviceClaim& task, const std::string& plugin,
                                            const std::string& id) const {
    const Lock lock(mutex_);
    const auto found = claims_.find({{task.alloc_id, task.task_name}, plugin});
    return found == claims_.end() ? std::vector<int64_t>()
                                  : to_plugin_claim(found->second->record).assignments[id].slots;
}

void DeviceClaims::apply(model::Node& node) const {
    const model::DeviceList listed(node);
    std::vector<model::NodeDevice*> instances;
    for (auto& group : *node.mutable_node_resources()->mutable_devices())
        for (auto& instance : *group.mutable_instances()) instances.push_back(&instance);
    const Lock lock(mutex_);
    for (const auto& [key, claim] : claims_) {
        const auto problem = claim->problem();
        if (problem.empty() && !claim->is_resetting()) continue;
        for (const auto& device : claim->record.devices()) {
            const auto at = listed.find(model::identity_of(device, 0));
            if (!at || !instances[*at]->healthy()) continue;
            auto& instance = *instances[*at];
            if (claim->is_resetting()) instance.set_state(std::string(model::kDeviceResetting));
            if (problem.empty()) continue;
            instance.set_healthy(false);
            instance.set_health_description("not released after its last task: " + problem);
        }
    }
}

void DeviceClaims::report(model::NodeReport& report) const {
    const Lock lock(mutex_);
    int count = 0;
    for (const auto& [key, claim] : claims_) {
        const auto problem = claim->problem();
        if (problem.empty() || ++count > kReportedClaimsMax) continue;
        auto& out = *report.add_plugin_problems();
        out.set_kind(model::NodeReport::PluginProblem::DEVICE_NOT_RELEASED);
        out.set_plugin(claim->record.plugin());
        out.set_alloc_id(claim->record.alloc_id());
        out.set_task(claim->record.task());
        out.set_error(fmt::format("{}: {}", device_labels(claim->record), problem));
        out.set_since(claim->orphaned_at != 0 ? claim->orphaned_at : claim->record.ended_at());
    }
}

// ---- steps

void DeviceClaims::reconcile() {
    if (stopped_) return;
    wake_ns_ = 0;
    for (auto& [key, task] : adoptions_) advance_adoption(task);
    std::erase_if(adoptions_, [](const auto& entry) { return entry.second.devices().empty(); });
    for (auto next = claims_.begin(); next != claims_.end();) {
        const ClaimPtr claim = (next++)->second;
        advance_release(claim);
    }
    for (auto next = starts_.begin(); next != starts_.end();) {
        Start& start = next->second;
        if (!start.result) advance_start(start);
        if (start.result) start.done(*start.result);
        next = start.result ? starts_.erase(next) : std::next(next);
    }

    std::string shown;
    for (const auto& [key, claim] : claims_)
        if (const auto problem = claim->problem(); !problem.empty() || claim->is_resetting())
            shown += device_labels(claim->record) + problem;
    if (std::exchange(shown_, shown) != shown) run_on(io_, on_change_);
    reconciled_.notify_all();

    if (wake_ns_ == 0) return;
    timer_.expires_after(std::chrono::nanoseconds(wake_ns_ - mono_now()));
    timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& cancelled) {
        const auto self = weak.lock();
        if (cancelled || !self) return;
        const Lock lock(self->mutex_);
        self->reconcile();
    });
}

void DeviceClaims::advance_adoption(Record& task) {
    for (auto& record : assign_to_plugins(task)) {
        // Releasing a device that is another task's by now would wipe it under that task.
        if (claims_.contains(claim_key(record)) || find_taken(record)) continue;
        const auto claim = claims_[claim_key(record)] = std::make_shared<Claim>();
        claim->record = std::move(record);
        claim->adopted = true;
    }
}

void DeviceClaims::advance_start(Start& start) {
    if (!is_due(start.retries)) return;
    // A claim must be complete, so nothing is assigned until all of the task's devices have a plugin.
    if (Record rest = start.unassigned; !rest.devices().empty()) {
        auto assigned = assign_to_plugins(rest);
        if (!rest.devices().empty()) {
            if (!awaits_plugin(start.retries))
                start.result = prepare_failure(rest, "no device plugin on this node provides it", Retry::Yes);
            return;
        }
        start.unassigned.clear_devices();
        start.pending = std::move(assigned);
        start.retries = {};
    }
    while (!start.pending.empty() && advance_prepare(start, start.pending.back())) start.pending.pop_back();
    if (start.pending.empty()) start.result = Status();
}

// Returns true if the plugin has nothing more to do before the task starts.
bool DeviceClaims::advance_prepare(Start& start, const Record& wanted) {
    const auto plugin = find_plugin(wanted.plugin());
    const auto found = claims_.find(claim_key(wanted));
    const ClaimPtr claim = found == claims_.end() ? nullptr : found->second;
    const bool running = plugin && plugin->is_running();
    const ReportedDevices reported(sources_);
    if (!claim && running && !plugin->may_prepare() && !needs_slots(reported, wanted)) return true;
    // The other task is not named, since it may be in a namespace that the reader cannot see.
    if (claim && claim->record.ended_at() != 0) {
        start.wait(fmt::format("Waiting for device {} to be released", device_labels(wanted)));
        return false;
    }
    if (const auto* taken = claim ? nullptr : find_taken(wanted)) {
        start.wait(fmt::format("Waiting for device {} to be released", device_label(*taken)));
        return false;
    }
    if (claim && claim->record.prepared_boot_id() == boot_id_) return true;
    if (claim && (claim->unsaved > 0 || claim->in_call)) return false;
    if (!running) {
        if (!awaits_plugin(start.retries))
            start.result = prepare_failure(
                wanted, fmt::format("device plugin {:?} is not running", wanted.plugin()), Retry::Yes);
        return false;
    }
    start.retries.plugin_absent_since_ns = 0;
    if (claim) {
        claim->in_call = claim->record;
        plugin->prepare(to_plugin_claim(claim->record), handle_with(&DeviceClaims::on_prepared, claim));
    } else {
        create_claim(start, wanted, reported);
    }
    return false;
}

void DeviceClaims::create_claim(Start& start, const Record& wanted, const ReportedDevices& reported) {
    const auto claim = std::make_shared<Claim>();
    claim->record = wanted;
    std::vector<const Record*> others;
    for (const auto& [key, other] : claims_) others.push_back(&other->record);
    if (const auto assigned = assign_configs(reported, claim->record); !assigned)
        start.result = prepare_failure(wanted, assigned.error().message(), Retry::No);
    else if (const auto* full = assign_slots(reported, others, claim->record))
        start.wait(fmt::format("Waiting for a share of device {} to be released", device_label(*full)));
    else
        save(claims_[claim_key(wanted)] = claim);
}

void DeviceClaims::on_prepared(Claim& claim, const Status& status) {
    claim.in_call.reset();
    const bool is_unsupported = has_code(status, Code::Unimplemented);
    if (is_unsupported && !has_slots(claim.record)) return erase(claim);
    if (status || is_unsupported) {
        claim.record.set_only_slots(is_unsupported);
        claim.record.set_prepared_boot_id(boot_id_);
        return save(claims_.at(claim_key(claim.record)));
    }
    const auto found = starts_.find(task_key(claim.record));
    if (found == starts_.end()) return;
    Start& start = found->second;
    const Error& error = status.error();
    const bool retry = outcome_unknown(error) ? ++start.unknown_outcomes < kUnknownOutcomesMax
                                              : plugin_down(error) || error.retry() == Retry::Yes;
    if (!retry) {
        start.result =
            prepare_failure(claim.record, error.message(), outcome_unknown(error) ? Retry::Yes : Retry::No);
        return;
    }
    start.wait(fmt::format("Cannot prepare device {} yet: {}", device_labels(claim.record), error.message()));
    back_off(start.retries);
}

void DeviceClaims::advance_release(const ClaimPtr& claim) {
    if (claim->in_call) return;
    if (claim->record.devices().empty()) return erase(*claim);  // all were abandoned
    if (!releasing_ || claim->record.ended_at() == 0 || claim->unsaved > 0 || !is_due(claim->retries)) return;
    const auto plugin = find_plugin(claim->record.plugin());
    if (may_still_run(claim->record)) {
        on_released(*claim, Error(Code::FailedPrecondition, "the task's driver has not removed it yet"));
        wake_at(claim->retries.next_ns);
    } else if (claim->record.only_slots()) {
        erase(*claim);
    } else if (plugin && plugin->is_running()) {
        claim->retries.plugin_absent_since_ns = 0;
        claim->in_call = claim->record;
        plugin->release(to_plugin_claim(claim->record), handle_with(&DeviceClaims::on_released, claim));
    } else if (!awaits_plugin(claim->retries)) {
        on_released(*claim,
                    make_error(Code::NotFound, "device plugin {:?} is not running", claim->record.plugin()));
        wake_at(claim->retries.next_ns);
    }
}

void DeviceClaims::on_released(Claim& claim, const Status& status) {
    claim.in_call.reset();
    if (status || has_code(status, Code::Unimplemented)) {
        if (!claim.problem().empty())
            log::info(kClaimLog, "devices are released", {{"devices", device_labels(claim.record)}});
        return erase(claim);
    }
    back_off(claim.retries);
    auto why = valid_utf8(status.error().message().substr(0, kReleaseErrorBytesMax));
    if (why.empty()) why = code_name(status.error().code());
    if (plugin_down(status.error()) || why == claim.record.release_error()) return;
    log::error(
        kClaimLog, "cannot release devices; retrying",
        {{"devices", device_labels(claim.record)}, {"alloc_id", claim.record.alloc_id()}, {"error", why}});
    claim.record.set_release_error(why);
    save(claims_.at(claim_key(claim.record)));
}

void DeviceClaims::on_saved(Claim& claim, const Status&) {
    --claim.unsaved;
}

// ---- helpers

// Moves the devices whose plugin is known out of `task`, into one record for each plugin.
std::vector<Record> DeviceClaims::assign_to_plugins(Record& task) const {
    const auto devices = std::exchange(*task.mutable_devices(), {});
    const Record identity = task;
    std::vector<Record> out;
    const ReportedDevices reported(sources_);
    for (const auto& given : devices) {
        const auto* entry = reported.find_group(given);
        const auto plugin = entry != nullptr ? entry->source : nullptr;
        Record* target = &task;
        if (plugin) {
            const auto same =
                std::ranges::find_if(out, [&](const Record& r) { return r.plugin() == plugin->name(); });
            target = same != out.end() ? &*same : &out.emplace_back(identity);
            target->set_plugin(plugin->name());
        }
        for (auto& device : single_devices(given)) *target->add_devices() = std::move(device);
    }
    return out;
}

// Returns a device of `wanted` that another claim holds or excludes. Shares of a device do not exclude each
// other.
const model::AllocatedDeviceResource* DeviceClaims::find_taken(const Record& wanted) const {
    const ReportedDevices reported(sources_);
    for (const auto& [key, claim] : claims_)
        for (const auto& held : (claim->in_call ? *claim->in_call : claim->record).devices())
            for (const auto& device : wanted.devices()) {
                const auto a = model::identity_of(held, 0), b = model::identity_of(device, 0);
                const bool are_shares = held.share() > 0 && device.share() > 0;
                if (reported.list().is_same(a, b) ? !are_shares : reported.list().exclude_each_other(a, b))
                    return &device;
            }
    return nullptr;
}

std::vector<DeviceClaims::ClaimPtr> DeviceClaims::claims_of(const Record& task) const {
    const auto key = task_key(task);
    std::vector<ClaimPtr> out;
    for (auto next = claims_.lower_bound({key, ""}); next != claims_.end() && next->first.first == key;
         ++next)
        out.push_back(next->second);
    return out;
}

std::shared_ptr<DeviceSource> DeviceClaims::find_plugin(const std::string& name) const {
    for (auto& source : sources_())
        if (source->name() == name) return source;
    return nullptr;
}

bool DeviceClaims::may_still_run(const Record& record) const {
    const auto prefix = fmt::format("{}/{}/", record.alloc_id(), record.task());
    return leftovers_ &&
           std::ranges::any_of(leftovers_(), [&](const auto& id) { return id.starts_with(prefix); });
}

bool DeviceClaims::is_due(const Retries& retries) {
    if (mono_now() >= retries.next_ns) return true;
    wake_at(retries.next_ns);
    return false;
}

// Returns false once the plugin has been absent for too long.
bool DeviceClaims::awaits_plugin(Retries& retries) {
    const int64_t now = mono_now();
    if (retries.plugin_absent_since_ns == 0) retries.plugin_absent_since_ns = now;
    if (now - retries.plugin_absent_since_ns >= timing_.plugin_wait_ns) return false;
    wake_at(now + kPluginPollNs);
    return true;
}

void DeviceClaims::back_off(Retries& retries) const {
    retries.next_ns =
        mono_now() + backoff_delay(timing_.retry_min_ns, timing_.retry_max_ns, retries.failures++);
}

void DeviceClaims::wake_at(int64_t mono_ns) {
    wake_ns_ = wake_ns_ == 0 ? mono_ns : std::min(wake_ns_, mono_ns);
}

// Returns a callback for any thread that runs the handler on the io_context, and then takes the next steps.
Done<void> DeviceClaims::handle_with(Handler handler, const ClaimPtr& claim) {
    return [&io = io_, weak = weak_from_this(), handler, claim](Status status) {
        run_on(io, [weak, handler, claim, status = std::move(status)] {
            const auto self = weak.lock();
            if (!self) return;
            const Lock lock(self->mutex_);
            if (self->stopped_) return;
            (*self.*handler)(*claim, status);
            self->reconcile();
        });
    };
}

void DeviceClaims::save(const ClaimPtr& claim) {
    const auto& record = claim->record;
    ++claim->unsaved;
    store_.put_device_claim(record.alloc_id(), fmt::format("{}/{}", record.task(), record.plugin()),
                            record.SerializeAsString(),
                            [saved = handle_with(&DeviceClaims::on_saved, claim)] { saved({}); });
}

// The caller must hold a reference to the claim.
void DeviceClaims::erase(const Claim& claim) {
    const auto& record = claim.record;
    if (!claim.adopted)
        store_.erase_device_claim(record.alloc_id(), fmt::format("{}/{}", record.task(), record.plugin()));
    claims_.erase(claim_key(record));
}

}  // namespace drover::agent
