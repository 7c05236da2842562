// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/disk_hook.h"

#include <future>
#include <thread>

#include "agent/alloc/hooks.h"
#include "agent/task/events.h"
#include "agent/task/runner_context.h"
#include "agent/volumes/disk.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/uuid.h"
#include "http/client.h"
#include "model/status.h"
#include "model/volumes.h"

namespace drover::agent {
namespace {

constexpr int64_t kDiskSilenceNs = 30 * kSecond;  // of the other node, before its disk is given up
constexpr auto kDiskAskAgain = std::chrono::milliseconds(500);

// Runs on a thread of its own: a disk may take many minutes, and no other task is to wait for it.
class DiskTransfer {
 public:
    DiskTransfer(const RunnerContext& agent, const model::Allocation& alloc, DiskParts parts)
        : peers_(agent.peers),
          source_(alloc.previous_disk()),
          previous_(alloc.previous_allocation()),
          old_dir_(join_path(agent.alloc_root, previous_)),
          dir_(join_path(agent.alloc_root, alloc.id())),
          parts_(std::move(parts)) {}

    // What to tell people; empty: nothing.
    std::string run() {
        const auto who = "the disk of allocation " + short_id(previous_);
        if (source_.http_address().empty() && !path_exists(old_dir_))
            return fmt::format("Begins without {}: that is on another node, or gone", who);
        const auto done = source_.http_address().empty() ? move_disk(old_dir_, dir_, parts_) : fetch();
        return done ? "Has taken over " + who
                    : fmt::format("Begins without {}: {}", who, done.error().message());
    }

    void cancel() {
        if (std::exchange(cancelled_, true)) return;
        canceller_.cancel();
        stop_.set_value();
    }

 private:
    // Nothing gets into the tasks' directories before all of it is here.
    Status fetch() {
        DROVER_TRY(const auto answer, ask());
        const auto incoming = dir_ + "/alloc/tmp/.incoming";
        DROVER_CHECK(remove_tree(incoming));
        DROVER_CHECK(make_dirs(incoming, 0700));
        const auto unpacked =
            unpack_disk([&] { return answer->read(mono_now() + kDiskSilenceNs); }, incoming, parts_);
        const Status moved = unpacked ? move_disk(incoming, dir_, parts_) : Status(unpacked.error());
        DROVER_CHECK(remove_tree(incoming));
        return moved;
    }

    // Waits for as long as the other node says that the tasks there are still ending.
    Result<std::unique_ptr<http::Exchange>> ask() {
        if (!peers_) return make_error(Code::FailedPrecondition, "this agent asks no others");
        http::Request request;
        request.url = fmt::format("{}://{}/v1/client/allocation/{}/snapshot",
                                  source_.tls() ? "https" : "http", source_.http_address(), previous_);
        request.headers = {{model::kDiskTokenHeader, source_.token()}};
        request.canceller = &canceller_;
        for (int64_t patience = mono_now() + kDiskSilenceNs;;) {
            auto answer = peers_->begin(request, mono_now() + kDiskSilenceNs);
            if (answer && (*answer)->status() == 200) return answer;
            if (answer && (*answer)->status() != 409)
                return make_error(Code::Unknown, "{} answers {}: {}", source_.http_address(),
                                  (*answer)->status(),
                                  (*answer)->read_all(mono_now() + kSecond, 1024).value_or(""));
            if (answer) patience = mono_now() + kDiskSilenceNs;
            if (!answer && mono_now() > patience) return answer;
            if (stopped_.wait_for(kDiskAskAgain) == std::future_status::ready)
                return make_error(Code::Cancelled, "the allocation is to end");
        }
    }

    const std::shared_ptr<const http::Client> peers_;
    const model::DiskSource source_;
    const std::string previous_, old_dir_, dir_;
    const DiskParts parts_;
    http::Canceller canceller_;
    bool cancelled_ = false;
    std::promise<void> stop_;
    std::future<void> stopped_ = stop_.get_future();
};

class DiskHook final : public LifeHook, public std::enable_shared_from_this<DiskHook> {
 public:
    explicit DiskHook(AllocControl& control) : control_(control) {}
    ~DiskHook() override {
        cancel();
        if (thread_.joinable()) thread_.join();
    }

    void prestart(Done done) override {
        const auto& alloc = *control_.alloc();
        std::vector<std::string> tasks;
        for (const auto& task : model::find_group(alloc.job(), alloc.task_group())->tasks())
            tasks.push_back(task.name());
        // A task's tmp/ is made when it is about to start: from then on the disk is this allocation's own.
        const auto has_begun = [&](const std::string& task) {
            return path_exists(fmt::format("{}/{}/{}/tmp", control_.agent().alloc_root, alloc.id(), task));
        };
        if (transfer_ || !is_uuid(alloc.previous_allocation()) || std::ranges::any_of(tasks, has_begun))
            return done({});
        if (alloc.has_previous_disk())
            control_.show_wait(fmt::format("Waiting for the disk of allocation {} from {}",
                                           short_id(alloc.previous_allocation()),
                                           alloc.previous_disk().http_address()));
        transfer_ = std::make_unique<DiskTransfer>(control_.agent(), alloc, disk_parts(tasks));
        thread_ = std::thread(
            [transfer = transfer_.get(), strand = control_.strand(), weak = weak_from_this(), done] {
                run_on(strand, [weak, done, said = transfer->run()] {
                    const auto self = weak.lock();
                    if (!self) return;
                    self->control_.show(events::task_setup(unix_now(), said));
                    done({});
                });
            });
    }
    void cancel() override {
        if (transfer_) transfer_->cancel();
    }

 private:
    AllocControl& control_;
    std::unique_ptr<DiskTransfer> transfer_;
    std::thread thread_;
};

}  // namespace

std::shared_ptr<LifeHook> make_disk_hook(AllocControl& control) {
    const auto* group = model::find_group(control.alloc()->job(), control.alloc()->task_group());
    if (!group || !(group->ephemeral_disk().sticky() || group->ephemeral_disk().migrate())) return nullptr;
    return std::make_shared<DiskHook>(control);
}

}  // namespace drover::agent
