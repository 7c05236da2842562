// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/store.h"

#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <thread>

#include "base/disk_usage.h"
#include "base/files.h"
#include "base/image_ref.h"
#include "base/json.h"
#include "base/log.h"
#include "base/uuid.h"
#include "drivers/images/collector.h"
#include "drivers/images/import.h"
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

// Returns the identity of the plugin's credentials.
std::string node_identity(const sdk::ImageSettings& plugin) {
    return hash_fields({plugin.auth_config, plugin.auth_helper});
}

std::string record_key(const std::string& identity, const ImageRef& image) {
    return hash_fields({identity, fully_qualified(image).text()});
}

// One call of Store::acquire(), or one image of an import.
class Acquisition {
 public:
    Acquisition(const std::string& dir, Retention retention, const ImageRef& image, const Request& request,
                const sdk::ImageRequest& task, const sdk::ImageSettings& plugin, bool imports = false)
        : catalog_(dir),
          retention_(std::move(retention)),
          shown_(image.text()),
          image_(fully_qualified(image)),
          request_(request),
          task_(task),
          plugin_(plugin),
          imports_(imports) {
        pull_.source = {.registry = image_.registry, .name = image_.text(), .archive_fd = request.archive_fd};
        pull_.activity_timeout_ns = plugin.pull_activity_timeout_ns;
        pull_.user = retention_.user;
        if (loads()) {
            // A task's archive can claim any name, so no other task may find its record.
            pull_.identities.push_back(imports ? kImportIdentity : new_uuid());
        } else {
            pull_.repository = image_.repository;
            if (task.auth && !task.auth->username.empty())
                pull_.identities.push_back(
                    hash_fields({image_.registry, task.auth->username, task.auth->password}));
            // Every job can use the node's credentials, or none.
            pull_.identities.push_back(node_identity(plugin));
        }
        pull_.key = key_for(pull_.identities.front());
    }

    Result<Image> run() {
        if (!loads() && !task_.force_pull)
            if (auto imported = hold(key_for(kImportIdentity))) return imported;
        // The hold also keeps the cached image from being collected while it is refreshed.
        auto cached = hold_cached();
        if (cached && !must_refresh()) return cached;
        pull_.has_fallback = cached && !task_.force_pull;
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
    std::string key_for(const std::string& identity) const { return record_key(identity, image_); }
    void report(const std::string& message) const { request_.report(message, {{"image", shown_}}); }

    // Pulls the image. If the disk is full, deletes the unused images and tries again.
    Result<Image> pull_with_space() {
        if (!loads()) DROVER_CHECK(resolve_credentials());
        auto image = share_pull();
        if (is_disk_full(image) && reclaim_space(catalog_, retention_).value_or(false)) image = share_pull();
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
        Image image{.id = "sha256:" + record.image_id(), .config = std::move(record.parsed.container)};
        for (const std::string& chain_id : record.parsed.chain_ids) {
            image.layers.push_back(catalog_.layer_path(chain_id));
            if (!path_exists(image.layers.back())) return Error::from_errno(image.layers.back());
        }
        publish_retention(catalog_, retention_);
        DROVER_CHECK(add_record_user(catalog_, key, record, retention_.user));
        DROVER_CHECK(
            catalog_.write_hold(sha256_hex(request_.holder),
                                {request_.holder_dir, key, record.parsed.chain_ids, record.image_id()}));
        return image;
    }

    Status resolve_credentials() {
        const auto found = find_credentials(image_.repository, task_, plugin_);
        if (!found && !task_.auth_soft_fail)  // the registry has refused nothing
            return Error(Code::Unavailable, found.error().message(), Retry::Yes);
        if (!found)
            report("No credentials for " + image_.registry +
                   ", pulling anonymously: " + found.error().message());
        pull_.credentials = with_mirror_credentials(image_.registry, found.value_or(Credentials()), plugin_);
        return {};
    }

    // Pulls, or waits for the task that already does. Takes over if that task stops or its process dies.
    Result<Image> share_pull() {
        DROVER_CHECK(catalog_.create());
        publish_retention(catalog_, retention_);
        WorkLock lock(catalog_.lock_path(pull_.key));
        for (bool announced = false;;) {
            DROVER_TRY(const auto state, lock.try_lock());
            if (state == WorkLock::State::Owned) return lead_pull(lock);
            // Another import of the same name has another archive, so its result does not count.
            const auto note = try_parse_json(imports_ ? "{}" : lock.note());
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
        if (!loads() && code != Code::Cancelled) request_.count_pull(image.has_value());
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
        const int64_t now = mono_now(), timeout = task_.pull_timeout_ns.value_or(plugin_.pull_timeout_ns);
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
    const Retention retention_;
    const std::string shown_;  // the name as the job has it
    const ImageRef image_;
    const Request& request_;
    const sdk::ImageRequest& task_;
    const sdk::ImageSettings& plugin_;
    const bool imports_;
    Pull pull_;
    const int64_t begun_ = mono_now();
    int64_t report_at_ = begun_ + kFirstProgressNs;
};

// Pulls an image for an operator, or imports it from the request's archive, and pins it.
Status add_pinned(const Catalog& catalog, const Retention& retention, Request request,
                  const std::string& name, const sdk::ImageSettings& plugin) {
    DROVER_TRY(const ImageRef image, parse_image(name));
    const bool imports = request.archive_fd >= 0;
    request.holder = new_uuid();
    request.holder_dir = fmt::format("/proc/{}", ::getpid());  // a crash ends the hold
    sdk::ImageRequest task;
    task.load = imports ? name : "";
    task.force_pull = true;
    task.pull_timeout_ns = kPinnedPullTimeoutNs;
    const auto added = Acquisition(catalog.dir(), retention, image, request, task, plugin, imports).run();

    const auto lock = catalog.lock(LOCK_EX);
    if (lock) catalog.end_hold(sha256_hex(request.holder));
    if (!added || !lock) return added ? lock.error() : added.error();
    // A name has at most one pinned image.
    const std::string pulled_key = public_record_key(image, plugin);
    if (imports) return catalog.unpin(pulled_key);
    DROVER_CHECK(catalog.pin(pulled_key));
    DROVER_CHECK(catalog.remove_record(record_key(kImportIdentity, image)));
    return fsync_dir(catalog.record_path());
}

// Returns the readable records by key. The caller holds the lock exclusively.
Result<std::map<std::string, Record>> read_all_records(const Catalog& catalog) {
    std::map<std::string, Record> records;
    DROVER_TRY(const auto keys, list_dir(catalog.record_path()));
    for (const std::string& key : keys) {
        auto record = catalog.read_record(key);
        if (!record && record.error().code() != Code::DataLoss) return std::move(record).error();
        if (record) records.emplace(key, std::move(*record));
    }
    return records;
}

bool has_id_prefix(const Record& record, std::string_view prefix) {
    constexpr size_t kIdDigitsMin = 12;
    if (prefix.starts_with("sha256:")) prefix.remove_prefix(7);
    return prefix.size() >= kIdDigitsMin && record.image_id().starts_with(prefix);
}

}  // namespace

std::string store_dir(const std::string& state_dir, const std::string& data_root) {
    return data_root.empty() ? state_dir + "/.images" : join_path(data_root, "images");
}

Status check_data_root(const std::string& state_dir, const std::string& data_root) {
    if (data_root.empty()) return {};
    const auto unusable = [&](std::string_view problem) {
        return make_error(Code::FailedPrecondition, "data_root {} {}; check that its disk is mounted",
                          data_root, problem)
            .with_retry(Retry::Yes);
    };
    struct stat own {};
    struct stat state {};
    if (::stat(data_root.c_str(), &own) != 0 || !S_ISDIR(own.st_mode)) return unusable("is not a directory");
    if (::stat(state_dir.c_str(), &state) == 0 && state.st_dev == own.st_dev)
        return unusable("is on the same file system as the agent's state");
    return {};
}

std::string public_record_key(const ImageRef& image, const sdk::ImageSettings& plugin) {
    return record_key(node_identity(plugin), image);
}

Store::Store(std::string dir, std::string user) : dir_(std::move(dir)), user_(std::move(user)) {}

Retention Store::retention(const sdk::ImageSettings& plugin) const {
    return {user_, plugin.collect_unused ? std::optional(plugin.collection_delay_ns) : std::nullopt};
}

Result<Image> Store::acquire(const Request& request, const sdk::ImageRequest& task,
                             const sdk::ImageSettings& plugin) {
    DROVER_TRY(const ImageRef image, parse_image(task.image));
    return Acquisition(dir_, retention(plugin), image, request, task, plugin).run();
}

void Store::release(const std::string& holder) {
    const Catalog catalog(dir_);
    if (const auto lock = catalog.lock(LOCK_SH)) catalog.end_hold(sha256_hex(holder));
}

Result<std::string> Store::derived_file(const Derivation& wanted, const sdk::ImageSettings& plugin) {
    return derive_file(Catalog(dir_), retention(plugin), wanted);
}

Status Store::pull_and_pin(Request request, const std::string& image, const sdk::ImageSettings& plugin) {
    return add_pinned(Catalog(dir_), retention(plugin), std::move(request), image, plugin);
}

Status Store::import_archive(Request request, const ReadArchive& read, const std::string& name,
                             const sdk::ImageSettings& plugin) {
    DROVER_CHECK(find_skopeo());  // before the upload
    const Catalog catalog(dir_);
    DROVER_CHECK(catalog.create());
    const auto reserve_space = [&]() -> Status {
        if (!catalog.has_less_than(kReservedSpace)) return {};
        DROVER_CHECK(reclaim_space(catalog, retention(plugin)));
        if (!catalog.has_less_than(kReservedSpace)) return {};
        return Error(Code::ResourceExhausted, "not enough disk space in " + dir_);
    };
    DROVER_TRY(const auto received, receive_archive(dir_, read, name, reserve_space));
    request.archive_fd = received.file.get();
    for (const std::string& image : received.names)
        DROVER_CHECK(add_pinned(catalog, retention(plugin), request, image, plugin));
    return {};
}

Result<std::vector<StoredImage>> Store::list(const sdk::ImageSettings& plugin) const {
    const Catalog catalog(dir_);
    std::vector<StoredImage> images;
    if (!path_exists(catalog.trash_path())) return images;
    DROVER_TRY(auto lock, catalog.lock(LOCK_EX));
    DROVER_TRY(const auto records, read_all_records(catalog));
    DROVER_TRY(const auto in_use, records_in_use(catalog));
    lock.reset();
    for (const auto& [key, record] : records) {
        struct stat info {};
        if (::stat(catalog.record_path(key).c_str(), &info) != 0) continue;  // collected meanwhile
        StoredImage& image = images.emplace_back();
        image.name = record.name.empty() ? record.repository : record.name;
        image.id = "sha256:" + record.image_id();
        image.imported = record.identity == kImportIdentity;
        if (!record.digest.empty() && !image.imported) image.digest = "sha256:" + record.digest;
        for (const std::string& layer : record.parsed.chain_ids) image.bytes += catalog.layer_bytes(layer);
        image.bytes += tree_disk_bytes(catalog.derived_path(record.image_id()));
        image.in_use = in_use.contains(key);
        image.last_used_unix_ns = image.in_use ? unix_now() : info.st_mtim.tv_sec * kSecond;
        image.pinned = catalog.is_pinned(key, record);
        image.is_private = !image.pinned && record.identity != node_identity(plugin);
    }
    return images;
}

StoreUsage Store::usage() const {
    const Catalog catalog(dir_);
    const std::vector<std::string> none;
    StoreUsage usage{.images = list_dir(catalog.record_path()).value_or(none).size()};
    for (const std::string& layer : list_dir(catalog.layer_path()).value_or(none))
        usage.bytes += catalog.layer_bytes(layer);
    for (const std::string& id : list_dir(catalog.derived_path()).value_or(none))
        usage.bytes += tree_disk_bytes(catalog.derived_path(id));
    return usage;
}

Status Store::remove(const std::string& name_or_id) {
    DROVER_TRY(const ImageRef image, parse_image(name_or_id));
    const Catalog catalog(dir_);
    const Error absent = make_error(Code::NotFound, "no image has the name or ID {:?}", name_or_id);
    if (!path_exists(catalog.trash_path())) return absent;
    DROVER_TRY(const auto lock, catalog.lock(LOCK_EX));
    DROVER_TRY(auto records, read_all_records(catalog));
    // Comparing keys also finds the records that lack a name.
    std::erase_if(records, [&](const auto& entry) {
        return entry.first != record_key(entry.second.identity, image) &&
               !has_id_prefix(entry.second, name_or_id);
    });
    if (records.empty()) return absent;
    DROVER_TRY(const auto in_use, records_in_use(catalog));
    if (std::ranges::any_of(records, [&](const auto& entry) { return in_use.contains(entry.first); }))
        return make_error(Code::FailedPrecondition,
                          "image {:?} is in use by a task, a pull or a recent update; stop its jobs and try "
                          "again later",
                          name_or_id);
    for (const auto& entry : records) DROVER_CHECK(catalog.remove_record(entry.first));
    return fsync_dir(catalog.record_path());
}

bool Store::has_been_used() const {
    return path_exists(Catalog(dir_).delay_path(user_));
}

std::optional<int64_t> Store::collect(const sdk::ImageSettings& plugin) {
    const Catalog catalog(dir_);
    if (!path_exists(catalog.trash_path())) return std::nullopt;  // the last directory that create() makes
    publish_retention(catalog, retention(plugin));
    const auto result = collect_garbage(catalog, retention(plugin));
    if (result) return result->next_ns;
    log::warn("images", "cannot collect unused images", {{"error", result.error().message()}});
    return kCollectIntervalNs;
}

}  // namespace drover::drivers::images
