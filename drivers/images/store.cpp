// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/store.h"

#include <sys/file.h>

#include <thread>

#include "base/files.h"
#include "base/json.h"
#include "base/log.h"
#include "base/uuid.h"
#include "drivers/images/collector.h"
#include "drivers/images/image_ref.h"
#include "drivers/images/pull.h"
#include "drivers/images/work_lock.h"

namespace drover::drivers::images {
namespace {

constexpr int64_t kFirstProgressNs = 2 * kSecond, kProgressIntervalNs = 10 * kSecond;

std::string hash_fields(std::initializer_list<std::string_view> fields) {
    std::string joined;
    for (const std::string_view field : fields) joined += fmt::format("{}:{}", field.size(), field);
    return sha256_hex(joined);
}

// One call of Store::acquire().
class Acquisition {
 public:
    Acquisition(const std::string& dir, const ImageRef& image, const Request& request,
                const DockerTaskConfig& task, const DockerPluginConfig& plugin)
        : catalog_(dir),
          shown_(image.text()),
          image_(fully_qualified(image)),
          request_(request),
          task_(task),
          plugin_(plugin) {
        pull_.source = {.registry = image_.registry, .name = image_.text(), .archive_fd = request.archive_fd};
        pull_.activity_timeout_ns = plugin.pull_activity_timeout.count();
        if (loads()) {
            // An archive can claim any name, so no other task may find its record.
            pull_.identities.push_back(new_uuid());
        } else {
            pull_.repository = image_.repository;
            if (task.auth && !task.auth->username.empty())
                pull_.identities.push_back(
                    hash_fields({image_.registry, task.auth->username, task.auth->password}));
            // Every job can use the node's credentials, or none.
            const DockerPluginAuth node = plugin.auth.value_or(DockerPluginAuth());
            pull_.identities.push_back(hash_fields({node.config, node.helper}));
        }
        pull_.key = key_for(pull_.identities.front());
    }

    Result<Image> run() {
        // The hold also keeps the cached image from being collected while it is refreshed.
        auto cached = hold_cached();
        if (cached && !must_refresh()) return cached;
        auto pulled = pull_with_space();
        if (pulled) return pulled;
        Error error = std::move(pulled).error();
        // A refusal by the registry or the signature policy must take effect, even while a mirror is down.
        const bool refused = error.code() == Code::Unauthenticated || error.code() == Code::PermissionDenied;
        const bool tolerable = !refused && (error.retry() == Retry::Yes || error.code() == Code::NotFound);
        if (!cached || task_.force_pull || !tolerable)
            return std::move(error).context(loads() ? "load " + task_.load : "pull " + shown_);
        report("Using the cached image, because the pull failed: " + error.message());
        return cached;
    }

 private:
    static bool is_disk_full(const Result<Image>& image) {
        return !image && image.error().system_errno() == ENOSPC;
    }
    bool loads() const { return request_.archive_fd >= 0; }
    bool must_refresh() const { return task_.force_pull || image_.version() == "latest"; }
    std::string key_for(const std::string& identity) const { return hash_fields({identity, image_.text()}); }
    void report(const std::string& message) const { request_.report(message, {{"image", shown_}}); }

    // Pulls the image. If the disk is full, deletes the unused images and tries again.
    Result<Image> pull_with_space() {
        if (!loads()) DROVER_CHECK(resolve_credentials());
        auto image = share_pull();
        if (is_disk_full(image) && plugin_.collection().image &&
            collect_garbage(catalog_, 0).value_or(Collected()).freed_space)
            image = share_pull();
        if (!is_disk_full(image)) return image;
        return Error(Code::ResourceExhausted, "not enough disk space in " + catalog_.dir(), Retry::Yes);
    }

    Result<Image> hold_cached() const {
        if (auto own = hold(pull_.key)) return own;
        return hold(key_for(pull_.identities.back()));
    }

    Result<Image> hold(const std::string& key) const {
        DROVER_TRY(const auto lock, catalog_.lock(LOCK_SH));
        DROVER_TRY(Record record, catalog_.read_record(key));
        Image image{.id = "sha256:" + sha256_hex(record.configuration),
                    .config = std::move(record.parsed.container)};
        for (const std::string& chain_id : record.parsed.chain_ids) {
            image.layers.push_back(catalog_.layer_path(chain_id));
            if (!path_exists(image.layers.back())) return Error::from_errno(image.layers.back());
        }
        DROVER_CHECK(catalog_.write_hold(sha256_hex(request_.holder),
                                         {request_.holder_dir, key, record.parsed.chain_ids}));
        return image;
    }

    Status resolve_credentials() {
        const auto found = find_credentials(image_.registry, task_, plugin_);
        if (!found && !task_.auth_soft_fail) return found.error();
        if (!found)
            report("No credentials for " + image_.registry + ", trying without: " + found.error().message());
        pull_.credentials = with_mirror_credentials(image_.registry, found.value_or(Credentials()), plugin_);
        return {};
    }

    // Pulls, or waits for the task that already does. Takes over if that task stops or its process dies.
    Result<Image> share_pull() {
        DROVER_CHECK(catalog_.create());
        WorkLock lock(catalog_.lock_path(pull_.key));
        for (bool announced = false;;) {
            DROVER_TRY(const auto state, lock.try_lock());
            if (state == WorkLock::State::Owned) return lead_pull(lock);
            const auto note = try_parse_json(lock.note());
            if (member_at(note, "error"))
                return Error(static_cast<Code>(int_at(note, "code")), text_at(note, "error"),
                             Retry{bool_at(note, "retry")});
            if (bool_at(note, "done"))
                if (auto image = hold(pull_.key)) return image;
            if (!std::exchange(announced, true)) report("Waiting for another task's pull of image " + shown_);
            DROVER_CHECK(tick(text_at(note, "progress")));
            std::this_thread::sleep_for(std::chrono::milliseconds(50));
        }
    }

    Result<Image> lead_pull(const WorkLock& lock) {
        if (!must_refresh())  // another pull may have finished since the first lookup
            if (auto cached = hold(pull_.key)) return cached;
        Pull pull = pull_;
        pull.report = [&](const std::string& message) { report(message); };
        pull.tick = [&](const std::string& progress) {
            lock.set_note(dump_json({{"progress", progress}}));
            return tick(progress);
        };
        const auto digest = pull_image(catalog_, pull);
        auto image = digest ? hold(pull.key) : Result<Image>(digest.error());
        const Code code = image ? Code::Ok : image.error().code();
        const bool transient = !image && image.error().retry() == Retry::Yes;
        const bool resumable = !loads() && (transient || code == Code::Cancelled);
        if (!resumable)
            static_cast<void>(remove_tree(catalog_.pull_path(pull.key)));  // or the collector will
        if (image) {
            lock.set_note(dump_json({{"done", true}}));
            const auto took = format_duration((mono_now() - begun_) / kMillisecond * kMillisecond);
            request_.report(fmt::format("Image {} {} in {}", shown_, loads() ? "loaded" : "pulled", took),
                            {{"image", shown_}, {"id", image->id}, {"digest", "sha256:" + *digest}});
        } else if (code != Code::Cancelled && code != Code::DeadlineExceeded && !is_disk_full(image)) {
            // Waiting tasks would fail in the same way.
            lock.set_note(dump_json({{"error", image.error().message()},
                                     {"code", static_cast<int>(code)},
                                     {"retry", transient}}));
        }
        return image;
    }

    // Reports progress when it is due, and fails if the task may wait no longer.
    Status tick(const std::string& progress) {
        if (request_.cancelled())
            return make_error(Code::Cancelled, "cancelled, because the task is stopping");
        const int64_t now = mono_now(),
                      timeout = task_.image_pull_timeout.value_or(plugin_.image_pull_timeout).count();
        if (now - begun_ >= timeout)
            return make_error(Code::DeadlineExceeded, "not finished within image_pull_timeout ({})",
                              format_duration(timeout))
                .with_retry(Retry::Yes);
        if (now >= report_at_ && !progress.empty()) {
            report(fmt::format("{} image {}: {}", loads() ? "Loading" : "Pulling", shown_, progress));
            report_at_ = now + kProgressIntervalNs;
        }
        return {};
    }

    const Catalog catalog_;
    const std::string shown_;  // the name as the job has it
    const ImageRef image_;
    const Request& request_;
    const DockerTaskConfig& task_;
    const DockerPluginConfig& plugin_;
    Pull pull_;
    const int64_t begun_ = mono_now();
    int64_t report_at_ = begun_ + kFirstProgressNs;
};

}  // namespace

Store::Store(std::string dir) : dir_(std::move(dir)) {}

Result<Image> Store::acquire(const Request& request, const DockerTaskConfig& task,
                             const DockerPluginConfig& plugin) {
    DROVER_TRY(const ImageRef image, parse_image(task.image));
    return Acquisition(dir_, image, request, task, plugin).run();
}

void Store::release(const std::string& holder) {
    const Catalog catalog(dir_);
    if (const auto lock = catalog.lock(LOCK_SH)) catalog.end_hold(sha256_hex(holder));
}

std::optional<int64_t> Store::collect(const DockerPluginConfig& plugin) {
    const Catalog catalog(dir_);
    if (!path_exists(catalog.trash_path())) return std::nullopt;  // the last directory that create() makes
    const DockerGc gc = plugin.collection();
    const auto result =
        collect_garbage(catalog, gc.image ? std::optional(gc.image_delay.count()) : std::nullopt);
    if (result) return result->next_ns;
    log::warn("images", "cannot collect unused images", {{"error", result.error().message()}});
    return kCollectIntervalNs;
}

}  // namespace drover::drivers::images
