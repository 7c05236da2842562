// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/volumes/volume_monitor.h"

#include <filesystem>
#include <future>

#include "base/log.h"
#include "base/systemd.h"
#include "model/node_conditions.h"
#include "proto/model/node.pb.h"

namespace drover::agent {
namespace {

constexpr const char* kVolumeLog = "client.volumes";
constexpr std::chrono::seconds kProbeInterval(5);
constexpr size_t kProbesPerRound = 16;  // of available volumes, which take turns if there are more
constexpr const char* kNotProbedYet = "it has not responded since the agent started";

// Without an expected file system, only systemd can tell that a path is a bare mount point.
Status check_mount_units(const ProbedVolume& volume) {
    if (!systemd::runs_as_unit()) return {};
    for (const auto& mount : systemd::mounts_of(volume.real_path, kProbeNs))
        if (!mount.active)
            return make_error(Code::Unavailable, "{} is not mounted. Run on the node: systemctl status {}",
                              volume.real_path, mount.name);
    return {};
}

// Mounting them in every probe would keep them from expiring.
std::vector<std::string> automounts_to_test(const VolumeState& state) {
    return state.tests_automounts ? state.automounts : std::vector<std::string>();
}

}  // namespace

VolumeMonitor::VolumeMonitor(boost::asio::io_context& io, Prober& prober, std::string state_dir,
                             std::string node_id, const agentconfig::Client& client,
                             std::function<void()> changed)
    : prober_(prober),
      state_dir_(std::move(state_dir)),
      node_id_(std::move(node_id)),
      changed_(std::move(changed)),
      timer_(io) {
    if (auto stored = load_volume_states(state_dir_))
        states_ = std::move(*stored);
    else
        log::error(kVolumeLog, "cannot read the volumes' expected file systems; accepting the current ones",
                   {{"error", stored.error().message()}});
    unsaved_ = configure_static_volumes(states_, client);
    for (auto& [key, state] : states_)
        if (state.is_static) state.fault = kNotProbedYet;
}

void VolumeMonitor::start() {
    probe_due_volumes();
    timer_.expires_after(kProbeInterval);
    timer_.async_wait([this](const boost::system::error_code& cancelled) {
        if (!cancelled) start();
    });
}

void VolumeMonitor::probe_due_volumes() {
    const std::lock_guard lock(mutex_);
    const size_t rounds = 1 + states_.size() / kProbesPerRound;
    size_t turn = ++round_;
    for (const auto& [key, state] : states_) {
        const bool is_due = turn++ % rounds == 0 || !state.fault.empty();
        if (!is_due || !probing_.insert(key).second) continue;
        probe_volume(
            prober_, state.path,
            [this, key = key, path = state.path](const auto& probed) {
                static_cast<void>(record(key, path, Change::Refuse, probed));
                const std::lock_guard finished(mutex_);
                probing_.erase(key);
            },
            automounts_to_test(state));
    }
}

void VolumeMonitor::check(const std::string& key, const std::string& path, VolumeProbed done) {
    probe(key, path, Change::Refuse, std::move(done));
}

void VolumeMonitor::accept(const std::string& key, const std::string& path, VolumeProbed done) {
    probe(key, path, Change::Accept, std::move(done));
}

Status VolumeMonitor::accept(const std::string& key) {
    std::unique_lock lock(mutex_);
    const auto found = states_.find(key);
    if (found == states_.end())
        return make_error(
            Code::NotFound,
            "this node has no host volume {:?}; give a static volume's name, or a dynamic volume's full ID",
            key);
    const std::string path = found->second.path;
    lock.unlock();
    const auto result = std::make_shared<std::promise<Status>>();
    auto future = result->get_future();
    accept(key, path,
           [result](const auto& probed) { result->set_value(probed ? Status() : Status(probed.error())); });
    if (future.wait_for(std::chrono::nanoseconds(kProbeNs)) == std::future_status::ready) return future.get();
    return make_error(Code::FailedPrecondition, "{} does not respond", path);
}

void VolumeMonitor::probe(const std::string& key, const std::string& path, Change change, VolumeProbed done) {
    const std::lock_guard lock(mutex_);
    auto& state = states_[key];
    if (state.path.empty() || change == Change::Accept) state.path = path;
    probe_volume(
        prober_, path,
        [this, key, path, change, done = std::move(done)](const auto& probed) {
            done(record(key, path, change, probed));
        },
        change == Change::Accept ? std::vector<std::string>() : automounts_to_test(state));
}

void VolumeMonitor::check_directories(const std::string& key, const StartDirectories& directories,
                                      DirectoriesProbed done) {
    probe_directories(prober_, directories, [this, key, done = std::move(done)](const auto& fault) {
        if (fault && !fault->map_responds) {
            const std::lock_guard lock(mutex_);
            if (const auto found = states_.find(key); found != states_.end())
                found->second.tests_automounts = true;
        }
        done(fault);
    });
}

void VolumeMonitor::pin(const std::string& key) {
    const std::lock_guard lock(mutex_);
    if (const auto found = states_.find(key); found != states_.end())
        unsaved_ |= std::exchange(found->second.pin, VolumePin::Pinned) != VolumePin::Pinned;
}

Result<ProbedVolume> VolumeMonitor::record(const std::string& key, const std::string& path, Change change,
                                           Result<ProbedVolume> probed) {
    std::unique_lock lock(mutex_);
    if (probed && change == Change::Refuse && states_.contains(key) && states_[key].file_system.empty()) {
        lock.unlock();
        if (auto mounted = check_mount_units(*probed); !mounted) probed = std::move(mounted).error();
        lock.lock();
    }
    const auto found = states_.find(key);
    if (found == states_.end() || found->second.path != path) return probed;  // removed or moved meanwhile
    VolumeState& state = found->second;
    const int64_t replaced_before = state.replaced_at_ns;
    if (probed && change == Change::Accept) {
        accept_file_system(state, *probed);
        unsaved_ = true;
    }
    if (probed) unsaved_ |= note_probe(state, *probed, unix_now());
    const int64_t replaced = state.replaced_at_ns;
    const std::string fault = judge_volume(key, state, probed, node_id_),
                      before = std::exchange(state.fault, fault);
    lock.unlock();
    save();
    if (replaced != replaced_before && replaced != 0)
        log::warn(kVolumeLog, "host volume is on a new file system",
                  {{"volume", key}, {"file_system", probed->file_system}});
    if (fault != before) {
        if (!fault.empty())
            log::warn(kVolumeLog, "host volume is unavailable", {{"volume", key}, {"reason", fault}});
        else if (before != kNotProbedYet)
            log::info(kVolumeLog, "host volume is available again", {{"volume", key}});
    }
    if (fault != before || replaced != replaced_before) changed_();
    if (fault.empty()) return probed;
    return Error(Code::FailedPrecondition, fault);
}

// After a failure, the next probe tries again.
void VolumeMonitor::save() {
    const std::lock_guard saving(save_mutex_);
    std::unique_lock lock(mutex_);
    if (!std::exchange(unsaved_, false)) return;
    const VolumeStates states = states_;
    lock.unlock();
    const Status saved = save_volume_states(state_dir_, states);
    if (saved) return;
    log::warn(kVolumeLog, "cannot record the volumes' file systems", {{"error", saved.error().message()}});
    lock.lock();
    unsaved_ = true;
}

void VolumeMonitor::probe_nearest(const std::string& path, VolumeProbed done) {
    probe_volume(prober_, path, [this, path, done = std::move(done)](const Result<ProbedVolume>& probed) {
        const std::string parent = std::filesystem::path(path).parent_path();
        if (probed || probed.error().code() != Code::NotFound || parent == path) return done(probed);
        probe_nearest(parent, done);
    });
}

VolumeStates VolumeMonitor::states() const {
    const std::lock_guard lock(mutex_);
    return states_;
}

void VolumeMonitor::forget(const std::string& key) {
    std::unique_lock lock(mutex_);
    const auto removed = states_.extract(key);
    unsaved_ |= !removed.empty();
    lock.unlock();
    save();
    if (removed && !removed.mapped().fault.empty()) changed_();
}

std::string VolumeMonitor::fault(const std::string& key) const {
    const std::lock_guard lock(mutex_);
    const auto found = states_.find(key);
    return found == states_.end() || found->second.fault == kNotProbedYet ? "" : found->second.fault;
}

std::vector<std::string> VolumeMonitor::dynamic_volumes() const {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> ids;
    for (const auto& [key, state] : states_)
        if (!state.is_static) ids.push_back(key);
    return ids;
}

void VolumeMonitor::apply(model::Node& node) const {
    using model::ConditionKind;
    model::remove_conditions(node, ConditionKind::VolumeUnavailable);
    model::remove_conditions(node, ConditionKind::VolumeReplaced);
    const std::lock_guard lock(mutex_);
    for (const auto& [key, state] : states_) {
        if (!state.fault.empty())
            model::add_condition(node, {ConditionKind::VolumeUnavailable, key, state.fault});
        if (state.replaced_at_ns == 0) continue;
        model::add_condition(
            node,
            {ConditionKind::VolumeReplaced, key,
             fmt::format("it is on a new file system, {}, and its earlier files may be gone. If that is "
                         "intended, run: drover node volume accept -node-id {:.8} {}",
                         state.file_system, node_id_, key)});
    }
}

}  // namespace drover::agent
