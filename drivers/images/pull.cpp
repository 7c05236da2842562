// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/pull.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <csignal>
#include <future>

#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "drivers/images/downloads.h"
#include "drivers/images/resolve.h"
#include "drivers/images/signature_policy.h"
#include "drivers/images/unpack_command.h"
#include "drivers/images/unpack_queue.h"

namespace drover::drivers::images {
namespace {

constexpr int64_t kPullTickNs = 100 * kMillisecond;

Result<UniqueFd> open_readable(const std::string& path) {
    UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!file) return Error::from_errno("open " + path);
    return file;
}

Status remove_all_but(const std::string& dir, const std::set<std::string>& kept) {
    DROVER_TRY(const auto names, list_dir(dir));
    for (const std::string& name : names)
        if (!kept.contains(name)) DROVER_CHECK(remove_tree(join_path(dir, name)));
    return {};
}

// Staged layers are not synced, so they are valid only until the machine restarts.
std::string staging_name() {
    return "staged-" + std::string(trim(read_file("/proc/sys/kernel/random/boot_id").value_or(new_uuid())));
}

class Puller {
 public:
    // With `prefers_other_source`, the source of the manifest is the last to be asked for blobs.
    Puller(const Catalog& catalog, const Pull& pull, bool prefers_other_source)
        : catalog_(catalog), pull_(pull), prefers_other_source_(prefers_other_source) {}

    Result<std::string> run() {
        DROVER_CHECK(make_dirs(blobs_));
        DROVER_CHECK(remove_all_but(dir_, {"blobs", staging_}));
        DROVER_CHECK(make_dirs(join_path(dir_, staging_)));
        record_.name = pull_.source.name;
        if (pull_.source.archive_fd >= 0) {
            DROVER_CHECK(read_archive());
        } else {
            DROVER_TRY(const bool changed, find_image());
            if (!changed) return record_.digest;
            DROVER_CHECK(start_downloads());
        }
        const UnpackQueue queue(plan_unpacking());
        for (size_t index = 0; index < record_.blobs.size(); ++index) {
            step_ = "unpacking " + layer_label(index);
            Status added = add_layer(index);
            if (downloads_) DROVER_CHECK(downloads_->status());
            DROVER_CHECK(std::move(added).context(layer_label(index)));
        }
        DROVER_CHECK(publish());
        return record_.digest;
    }

 private:
    // ---- the manifest and the configuration

    // Fills `record_` from the registry. Returns false if the stored record is up to date.
    Result<bool> find_image() {
        DROVER_TRY(const ImageRef image, parse_image(pull_.source.name));
        DROVER_TRY(const auto sources, find_sources(image));
        const bool restricted = needs_policy_check(image);
        const std::string known = restricted ? "" : hold_stored_image();
        if (known.empty()) pull_.report("Downloading image");
        DROVER_TRY(resolved_, resolve(sources, known));
        record_.digest = resolved_.digest;
        if (resolved_.manifest_digest.empty()) return false;
        if (!known.empty()) pull_.report("Downloading image");
        if (restricted) DROVER_CHECK(check_policy(sources));
        if (prefers_other_source_)
            std::ranges::rotate(resolved_.registries, resolved_.registries.begin() + 1);

        const Manifest& manifest = resolved_.manifest;
        std::set<std::string> listed{manifest.config.digest};
        for (const Blob& layer : manifest.layers) listed.insert(layer.digest);
        DROVER_CHECK(remove_all_but(blobs_, listed));  // the tag may have moved since an earlier attempt
        std::vector<Downloads::Item> items;
        items.push_back({manifest.config, blobs_ + manifest.config.digest, "image configuration"});
        DROVER_CHECK(download(std::move(items), kDocumentBytesMax));
        DROVER_CHECK(await_download(manifest.config.digest));
        DROVER_CHECK(read_configuration(manifest));
        return true;
    }

    // Returns the digest of the stored image, or "" unless it is complete.
    std::string hold_stored_image() const {
        const auto lock = catalog_.lock(LOCK_SH);
        const auto stored = catalog_.read_record(pull_.key);
        if (!lock || !stored) return "";
        const auto exists = [&](const std::string& id) { return path_exists(catalog_.layer_path(id)); };
        return std::ranges::all_of(stored->parsed.chain_ids, exists) && hold(*stored) ? stored->digest : "";
    }

    // The caller holds the catalog's lock.
    Status hold(const Record& record) const {
        return catalog_.write_hold("pull-" + pull_.key,
                                   {dir_, pull_.key, record.parsed.chain_ids, record.image_id()});
    }

    Result<Resolved> resolve(const std::vector<Source>& sources, const std::string& known_digest) {
        transfer_.note_activity();
        auto result = std::async(std::launch::async, [&] {
            return resolve_image(sources, pull_.credentials, known_digest, transfer_);
        });
        const int64_t deadline = pull_.has_fallback ? mono_now() + kRefreshTimeoutNs : http::kForever;
        while (result.wait_for(std::chrono::nanoseconds(kPullTickNs)) != std::future_status::ready) {
            Status status = check_activity();
            if (status && mono_now() > deadline)
                status = make_error(Code::Unavailable, "the registry did not answer within {}",
                                    format_duration(kRefreshTimeoutNs))
                             .with_retry(Retry::Yes);
            if (status) status = tick();
            if (status) continue;
            transfer_.canceller().cancel();
            return std::move(status).error();
        }
        return result.get();
    }

    // Has skopeo copy the image by its name, which a signature may be tied to, but without the layers: it
    // skips a blob if a file has its name.
    Status check_policy(const std::vector<Source>& sources) {
        step_ = "checking the signature policy";
        Copy copy = pull_.source;
        copy.dir = dir_ + "/policy";
        DROVER_CHECK(make_dirs(copy.dir + "/blobs/sha256"));
        for (const Blob& layer : resolved_.manifest.layers)
            DROVER_CHECK(write_file(copy.dir + "/blobs/sha256/" + layer.digest, ""));
        std::map<std::string, Credentials> logins;
        for (const Source& source : sources)
            logins[source.image.repository] = pull_.credentials(source.image.repository);
        copy.auth_json = auth_file(logins);
        auto copied = run_skopeo(copy);
        http::Retrier retrier = transfer_.retrier({.attempts_max = kManifestAttemptsMax});
        for (; !copied && copied.error().code() == Code::Unavailable; copied = run_skopeo(copy))
            DROVER_CHECK(retrier.wait(copied.error()).context("signature policy"));
        DROVER_TRY(const std::string accepted, std::move(copied).context("signature policy"));
        transfer_.note_activity();
        step_.clear();
        if (accepted == resolved_.manifest_digest) return {};
        return make_error(
                   Code::PermissionDenied,
                   "the signature policy accepted sha256:{}, but the registry served sha256:{}; the tag "
                   "may have just moved",
                   accepted, resolved_.manifest_digest)
            .with_retry(Retry::Yes);
    }

    Status read_archive() {
        step_ = "reading the archive";
        Copy copy = pull_.source;
        copy.dir = dir_;
        UniqueFd plain;  // Debian 12's skopeo fails on gzipped archives
        char magic[2] = {};
        if (::pread(copy.archive_fd, magic, 2, 0) == 2 && std::string_view(magic, 2) == "\x1f\x8b") {
            ::lseek(copy.archive_fd, 0, SEEK_SET);
            const std::string scratch = join_path(dir_, new_uuid());
            DROVER_CHECK(unpack({"file", scratch}, copy.archive_fd, watch_));
            DROVER_TRY(plain, open_readable(scratch + "/file"));
            copy.archive_fd = plain.get();
        }
        DROVER_TRY(record_.digest, run_skopeo(copy));
        DROVER_TRY(const auto text,
                   read_file(blobs_ + record_.digest, kDocumentBytesMax).context("manifest"));
        DROVER_TRY(const Manifest manifest, parse_manifest(text));
        return read_configuration(manifest);
    }

    Result<std::string> run_skopeo(const Copy& copy) {
        auto digest =
            copy_image(copy, [&](const std::vector<std::string>& argv, const CommandOptions& options) {
                return supervise("skopeo", argv, options, watch_);
            });
        // skopeo's error quotes the image, so only the file system can confirm a full disk.
        if (!digest && digest.error().message().find("no space left on device") != std::string::npos)
            DROVER_CHECK(check_space());
        return digest;
    }

    // Fills `record_` and holds its layers.
    Status read_configuration(const Manifest& manifest) {
        DROVER_TRY(
            record_.configuration,
            read_file(blobs_ + manifest.config.digest, kDocumentBytesMax).context("image configuration"));
        DROVER_TRY(record_.parsed, parse_configuration(record_.configuration));
        for (const Blob& layer : manifest.layers) record_.blobs.push_back(layer.digest);
        if (record_.blobs.size() != record_.parsed.diff_ids.size())
            return make_error(Code::DataLoss,
                              "the manifest lists {} layers, but the image configuration lists {}",
                              record_.blobs.size(), record_.parsed.diff_ids.size());
        if (!record_.parsed.foreign_platform.empty())
            pull_.report(
                fmt::format("The image is built for {}, but this node is {}; its programs may not run",
                            record_.parsed.foreign_platform, node_platform()));
        DROVER_TRY(const auto lock, catalog_.lock(LOCK_SH));
        return hold(record_);
    }

    // ---- the layers

    // Returns the diff IDs of the cached blobs that this task may use. Any manifest can list a private
    // layer's digest, so all others must be downloaded. Layers of the same repository qualify, because the
    // registry grants access to them together with the manifest.
    Result<std::map<std::string, std::string>> usable_blobs() const {
        std::map<std::string, std::string> diff_ids;
        DROVER_TRY(const auto keys, list_dir(catalog_.record_path()));
        for (const std::string& key : keys) {
            const auto other = catalog_.read_record(key);
            if (!other) continue;
            if (other->repository != pull_.repository &&
                std::ranges::count(pull_.identities, other->identity) == 0)
                continue;
            for (size_t index = 0; index < other->blobs.size(); ++index)
                diff_ids[other->blobs[index]] = other->parsed.diff_ids[index];
        }
        return diff_ids;
    }

    Status start_downloads() {
        DROVER_TRY(const auto usable, usable_blobs());
        std::vector<Downloads::Item> items;
        for (size_t index = 0; index < record_.blobs.size(); ++index) {
            const Blob& blob = resolved_.manifest.layers[index];
            const auto known = usable.find(blob.digest);
            if (known != usable.end() && path_exists(layer_path(index))) {
                DROVER_CHECK(verify(index, known->second).context(layer_label(index)));
                present_.insert(index);
            } else if (path_exists(staged_path(index))) {
                present_.insert(index);
            } else if (layer_downloads_.insert(blob.digest).second) {
                items.push_back({blob, blobs_ + blob.digest, layer_label(index)});
            }
        }
        return download(std::move(items), kDownloadBytesMax);
    }

    Status download(std::vector<Downloads::Item> items, uint64_t bytes_max) {
        for (Downloads::Item& item : items) {
            item.file.reset(::open(item.path.c_str(), O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
            if (!item.file || ::flock(item.file.get(), LOCK_EX) != 0)
                return Error::from_errno("open " + item.path);
        }
        downloads_.emplace(resolved_.registries, transfer_, std::move(items), bytes_max);
        return {};
    }

    Status await_download(const std::string& digest) {
        while (downloads_ && !downloads_->wait(digest, kPullTickNs)) DROVER_CHECK(watch());
        return {};
    }

    // Each missing layer is first unpacked without those below it, while it downloads.
    std::vector<UnpackQueue::Task> plan_unpacking() {
        std::vector<UnpackQueue::Task> tasks;
        for (size_t index = 0; index < record_.blobs.size(); ++index) {
            if (present_.contains(index)) continue;
            Unpacking& layer = unpacking_[index];
            // If the layer exists, the digest proves that this image contains it.
            layer.exists = path_exists(layer_path(index));
            layer.scratch = join_path(dir_, new_uuid());
            tasks.emplace_back([this, index, &layer](const UnpackQueue::Check& check) -> Result<std::string> {
                DROVER_TRY(const auto input, open_readable(blobs_ + record_.blobs[index]));
                return unpack({layer.exists ? "digest" : "alone", layer.scratch}, input.get(), check);
            });
            layer.digest = tasks.back().get_future();
        }
        return tasks;
    }

    Result<std::string> unpack_on_lower_layers(size_t index, const char* mode,
                                               const std::string& input_path) {
        DROVER_TRY(const auto input, open_readable(input_path));
        std::vector<std::string> arguments{mode, unpacking_.at(index).scratch};
        for (size_t lower = 0; lower < index; ++lower)
            arguments.push_back(path_exists(layer_path(lower)) ? layer_path(lower) : staged_path(lower));
        return unpack(arguments, input.get(), watch_);
    }

    // Completes a layer after those below it, and stages it once both of its digests are verified.
    Status add_layer(size_t index) {
        if (present_.contains(index)) return {};
        auto& [exists, scratch, result] = unpacking_.at(index);
        const std::string &blob = record_.blobs[index], journal = scratch + "/file";
        do DROVER_CHECK(watch());
        while (result.wait_for(std::chrono::nanoseconds(kPullTickNs)) != std::future_status::ready);
        auto digest = result.get();
        if (!digest && digest.error().code() != Code::DataLoss) return digest.error();
        // Damage in transit is the better explanation for a layer that cannot be unpacked.
        DROVER_CHECK(await_download(blob));
        // The first attempt lacked the lower layers, and the download may have started over since.
        if (!digest || !verify(index, *digest)) {
            DROVER_CHECK(remove_tree(scratch));
            DROVER_TRY(const auto again,
                       unpack_on_lower_layers(index, exists ? "digest" : "layer", blobs_ + blob));
            DROVER_CHECK(verify(index, again));
        }
        if (struct stat info{}; ::stat(journal.c_str(), &info) == 0 && info.st_size > 0)
            if (auto applied = unpack_on_lower_layers(index, "whiteouts", journal); !applied)
                return std::move(applied).error();
        if (!exists && ::rename(writable_layer(scratch).c_str(), staged_path(index).c_str()) != 0)
            return Error::from_errno("rename to " + staged_path(index));
        // A blob that is deleted early enough is never written to the disk.
        if (std::find(record_.blobs.begin() + static_cast<ptrdiff_t>(index) + 1, record_.blobs.end(), blob) ==
            record_.blobs.end())
            ::unlink((blobs_ + blob).c_str());
        return {};
    }

    // Moves the staged layers into the catalog, after one sync for all of them.
    Status publish() const {
        bool synced = false;
        for (size_t index = 0; index < record_.blobs.size(); ++index) {
            if (path_exists(layer_path(index))) continue;
            if (!std::exchange(synced, true)) {
                DROVER_TRY(const auto dir, open_readable(dir_));
                if (::syncfs(dir.get()) != 0) return Error::from_errno("sync " + dir_);
            }
            if (::renameat2(AT_FDCWD, staged_path(index).c_str(), AT_FDCWD, layer_path(index).c_str(),
                            RENAME_NOREPLACE) != 0 &&
                errno != EEXIST)
                return Error::from_errno("rename to " + layer_path(index));
        }
        DROVER_TRY(const auto lock, catalog_.lock(LOCK_SH));
        return catalog_.write_record(pull_.key, record_);
    }

    Status verify(size_t index, const std::string& diff_id) const {
        return verify_digest(diff_id, record_.parsed.diff_ids[index]);
    }

    // See unpack_command.h for the arguments. Any thread may call this.
    Result<std::string> unpack(std::vector<std::string> arguments, int input,
                               const UnpackQueue::Check& check) const {
        DROVER_CHECK(make_dirs(arguments[1]));
        arguments.insert(arguments.begin(), {"/proc/self/exe", "unpack"});
        const std::vector<std::string> environment;
        DROVER_TRY(const auto result, supervise("the unpacker", arguments,
                                                {.environment = &environment, .inherited_fd = input}, check));
        if (result.exit_code == 0) return result.output;
        if (result.exit_code == kDiskFullExitCode) return Error::from_errno(catalog_.dir(), ENOSPC);
        return Error(Code::DataLoss,
                     visible(replace_all(trim(result.error_output).substr(0, 1000), "\n", "; ")));
    }

    std::string layer_label(size_t index) const {
        return fmt::format("layer {} of {}", index + 1, record_.blobs.size());
    }
    std::string layer_path(size_t index) const {
        return catalog_.layer_path(record_.parsed.chain_ids[index]);
    }
    // The name includes the blob, because the record vouches that this blob has this content.
    std::string staged_path(size_t index) const {
        return fmt::format("{}/{}/{}-{}", dir_, staging_, record_.parsed.chain_ids[index],
                           record_.blobs[index]);
    }

    // ---- supervision

    // Runs a command until it exits or `check` fails.
    static Result<CommandOutput> supervise(std::string_view name, const std::vector<std::string>& argv,
                                           CommandOptions options, const UnpackQueue::Check& check) {
        Status status;
        options.timeout_ns = 24 * kHour;  // `tick` enforces the task's timeout
        options.death_signal = SIGKILL;
        options.given_up = [&] {
            if (status) status = check();
            return !status;
        };
        auto result = run_command(argv, options);
        DROVER_CHECK(status);
        if (result && result->exit_code > 128)
            return make_error(Code::Aborted, "{} was killed by signal {}", name, result->exit_code - 128)
                .with_retry(Retry::Yes);
        return result;
    }

    Status watch() {
        if (downloads_) {
            DROVER_CHECK(downloads_->status());
            if (!downloads_->finished()) DROVER_CHECK(check_activity());
        }
        DROVER_CHECK(check_space());
        return tick();
    }

    Status check_space() const {
        if (catalog_.has_less_than(kReservedSpace)) return Error::from_errno(catalog_.dir(), ENOSPC);
        return {};
    }

    Status check_activity() const {
        if (pull_.activity_timeout_ns <= 0 || transfer_.inactive_ns() <= pull_.activity_timeout_ns) return {};
        const std::string cause = transfer_.retry_cause();
        return make_error(Code::Unavailable, "no data received within pull_activity_timeout ({}){}{}",
                          format_duration(pull_.activity_timeout_ns), cause.empty() ? "" : ": ", cause)
            .with_retry(Retry::Yes);
    }

    Status tick() const {
        ::utimensat(AT_FDCWD, dir_.c_str(), nullptr, 0);  // the collector's grace period starts here
        const auto mib = [](uint64_t bytes) { return static_cast<double>(bytes) / (1 << 20); };
        std::vector<std::string> parts;
        if (downloads_ && !layer_downloads_.empty())
            parts.push_back(fmt::format("{:.1f} of {:.1f} MiB received", mib(downloads_->received_bytes()),
                                        mib(downloads_->total_bytes())));
        if (!step_.empty()) parts.push_back(step_);
        if (const std::string cause = transfer_.retry_cause(); !cause.empty())
            parts.push_back("retrying: " + cause);
        return pull_.tick(parts.empty() ? "waiting for the registry" : join(parts, ", "));
    }

    const Catalog& catalog_;
    const Pull& pull_;
    const bool prefers_other_source_;
    const std::string dir_ = catalog_.pull_path(pull_.key), blobs_ = dir_ + "/blobs/sha256/";
    const std::string staging_ = staging_name();
    Record record_{
        .repository = pull_.repository, .identity = pull_.identities.front(), .pulled_by = pull_.user};
    // A silent connection is replaced in time for the new one to deliver.
    Transfer transfer_{pull_.activity_timeout_ns > 0 ? pull_.activity_timeout_ns / 2 : kMinute};
    Resolved resolved_;
    std::optional<Downloads> downloads_;     // never set for an archive
    std::set<std::string> layer_downloads_;  // digests
    std::set<size_t> present_;               // the layers that are cached or staged
    std::string step_;
    struct Unpacking {
        bool exists = false;
        std::string scratch;
        std::future<Result<std::string>> digest;
    };
    std::map<size_t, Unpacking> unpacking_;  // the other layers
    const UnpackQueue::Check watch_ = [this] { return watch(); };
};

}  // namespace

Result<std::string> pull_image(const Catalog& catalog, const Pull& pull) {
    // A damaged blob has been deleted (see Downloads::status()), and the next attempt keeps all else.
    for (int attempt = 1;; ++attempt) {
        const bool last = attempt == kDamagedAttemptsMax;
        auto digest = Puller(catalog, pull, last).run();
        if (digest || last || digest.error().code() != Code::DataLoss || digest.error().retry() == Retry::No)
            return digest;
    }
}

}  // namespace drover::drivers::images
