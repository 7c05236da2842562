// SPDX-License-Identifier: Apache-2.0
// Mounts an allocation's CSI volumes before its first task starts, and unmounts them after the last exits.
#include <random>
#include "agent/alloc/hooks/factories.h"
#include "agent/storage/csi/csi.h"
#include "agent/task/events.h"
#include "base/backoff.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

// How long to retry an unreachable or busy CSI plugin before the mount fails. The limit does not apply to
// waiting for another allocation's claim or for a controller plugin, since rescheduling would not help.
constexpr int64_t kPluginRetryWindowNs = kMinute;
// A mount that waits for less than this time does not report the wait in a task event.
constexpr int64_t kMountQuietNs = kSecond;
// The same for a single attempt that has not returned.
constexpr int64_t kSlowMountNs = 20 * kSecond;

class CsiHook final : public LifecycleHook, public std::enable_shared_from_this<CsiHook> {
 public:
    CsiHook(AllocControl& control, Csi& csi, std::vector<client::CSIMount> volumes)
        : control_(control), csi_(csi), volumes_(std::move(volumes)), timer_(control.strand()) {}
    ~CsiHook() override { *cancelled_ = true; }

    void prestart(Done done) override {
        done_ = std::move(done);
        cancelled_ = std::make_shared<std::atomic<bool>>(false);
        mount(0);
    }

    void cancel() override {
        *cancelled_ = true;
        timer_.cancel();
    }

    void check(Done done) override {
        for (const auto& volume : volumes_)
            if (!csi_.mounts.is_mounted(volume))
                return done(make_error(Code::NotFound, "volume {:?} is not mounted", volume.volume_id()));
        done({});
    }

    void stop(Done done) override {
        csi_.work.run([&csi = csi_, volumes = volumes_, done = std::move(done)] {
            Status first;
            for (const auto& volume : volumes)
                if (auto status = csi.mounts.unmount(volume, [&] { return csi.work.stopping(); });
                    first && !status)
                    first = std::move(status).context(fmt::format("volume {:?}", volume.volume_id()));
            done(std::move(first));
        });
    }

 private:
    // Mounts the volumes from index `at` onwards.
    void mount(size_t at) {
        while (at < volumes_.size() && csi_.mounts.is_mounted(volumes_[at])) ++at;
        if (at == volumes_.size()) return std::exchange(done_, nullptr)({});
        began_ = mono_now();
        failing_since_ = 0;
        backoff_.reset();
        attempt(at);
    }

    void attempt(size_t at) {
        if (*cancelled_)
            return std::exchange(done_, nullptr)(make_error(Code::Cancelled, "cancelled by a stop request"));
        timer_.expires_after(std::chrono::nanoseconds(kSlowMountNs));
        timer_.async_wait([weak = weak_from_this(), at](const boost::system::error_code& error) {
            if (const auto self = weak.lock(); self && !error && self->done_)
                self->report(
                    fmt::format("Waiting for volume {:?} to be mounted", self->volumes_[at].volume_id()));
        });
        auto done =
            callback_on(control_.strand(), weak_from_this(),
                        [at](CsiHook& self, Result<std::string> result) { self.attempted(at, result); });
        csi_.work.run([&csi = csi_, volume = volumes_[at], cancelled = cancelled_, done]() mutable {
            done(csi.mounts.mount(volume, [&] { return *cancelled || csi.work.stopping(); }));
        });
    }

    void report(const std::string& why) {
        if (std::exchange(reported_, why) == why) return;
        // report_wait() does nothing once the tasks have a state.
        if (control_.has_run() || !control_.alloc()->task_states().empty())
            return control_.emit_event(events::task_setup(unix_now(), why));
        control_.report_wait(why);
    }

    void attempted(size_t at, const Result<std::string>& result) {
        timer_.cancel();
        if (result && result->empty()) return mount(at + 1);
        const int64_t now = mono_now();
        failing_since_ = result ? 0 : failing_since_ == 0 ? now : failing_since_;
        const auto what = fmt::format("volume {:?}", volumes_[at].volume_id());
        if (!result && (result.error().retry() == Retry::No || now > failing_since_ + kPluginRetryWindowNs))
            return std::exchange(done_, nullptr)(Error(result.error()).context(what));
        const auto why = fmt::format("Waiting for {}: {}", what, result ? *result : result.error().message());
        if (now > began_ + kMountQuietNs) report(why);
        timer_.expires_after(
            std::chrono::nanoseconds(*cancelled_ ? 0 : backoff_.next(std::random_device{}())));
        timer_.async_wait([weak = weak_from_this(), at](const boost::system::error_code&) {
            if (const auto self = weak.lock()) self->attempt(at);
        });
    }

    AllocControl& control_;
    Csi& csi_;
    const std::vector<client::CSIMount> volumes_;
    boost::asio::steady_timer timer_;
    Done done_;  // completes the prestart in progress
    std::shared_ptr<std::atomic<bool>> cancelled_ = std::make_shared<std::atomic<bool>>(false);
    int64_t began_ = 0, failing_since_ = 0;
    Backoff backoff_{50 * kMillisecond, 2 * kSecond};
    std::string reported_;
};

}  // namespace

// Volumes are mounted in ID order, so that allocations that claim the same volumes cannot deadlock.
std::shared_ptr<LifecycleHook> make_csi_hook(AllocControl& control, Csi& csi) {
    const auto& alloc = *control.alloc();
    std::map<std::string, client::CSIMount> by_id;
    for (const auto& [block, given] : alloc.volumes())
        if (!given.csi_plugin().empty()) by_id[given.id()] = csi_mount_of(alloc, given);
    if (by_id.empty()) return nullptr;
    std::vector<client::CSIMount> volumes;
    for (auto& [id, volume] : by_id) volumes.push_back(std::move(volume));
    return std::make_shared<CsiHook>(control, csi, std::move(volumes));
}

}  // namespace drover::agent
