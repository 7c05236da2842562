// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/pull.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <csignal>
#include <thread>

#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "drivers/images/unpack_command.h"
#include "drivers/images/work_lock.h"

namespace drover::drivers::images {
namespace {

uint64_t file_bytes(const std::string& path) {
    struct stat info {};
    return ::stat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode) ? static_cast<uint64_t>(info.st_size)
                                                                     : 0;
}

Result<UniqueFd> open_readable(const std::string& path) {
    UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!file) return Error::from_errno("open " + path);
    return file;
}

class Puller {
 public:
    Puller(const Catalog& catalog, const Pull& pull) : catalog_(catalog), pull_(pull) { copy_.dir = dir_; }

    Result<std::string> run() {
        DROVER_CHECK(prepare_directory());
        DROVER_CHECK(copy_.archive_fd >= 0 ? decompress_archive() : add_placeholders());
        do {
            DROVER_CHECK(download());
        } while (remove_unusable_placeholders());
        for (size_t index = 0; index < record_.blobs.size(); ++index) {
            const std::string layer = fmt::format("layer {} of {}", index + 1, record_.blobs.size());
            progress_ = "unpacking " + layer;
            DROVER_CHECK(add_layer(index).context(layer));
        }
        record_.name = copy_.name;
        record_.digest = digest_;
        DROVER_TRY(const auto lock, catalog_.lock(LOCK_SH));
        DROVER_CHECK(catalog_.write_record(pull_.key, record_));
        return digest_;
    }

 private:
    // Keeps only the complete blobs of an earlier attempt.
    Status prepare_directory() const {
        DROVER_CHECK(make_dirs(blobs_));
        DROVER_TRY(const auto names, list_dir(dir_));
        for (const std::string& name : names)
            if (name != "blobs") DROVER_CHECK(remove_tree(join_path(dir_, name)));
        DROVER_TRY(const auto blobs, list_dir(blobs_));
        for (const std::string& blob : blobs)
            if (file_bytes(blobs_ + blob) == 0) DROVER_CHECK(remove_tree(blobs_ + blob));
        return {};
    }

    // Debian 12's skopeo fails on gzipped archives.
    Status decompress_archive() {
        char magic[2] = {};
        if (::pread(copy_.archive_fd, magic, 2, 0) != 2 || std::string_view(magic, 2) != "\x1f\x8b")
            return {};
        progress_ = "decompressing the archive";
        ::lseek(copy_.archive_fd, 0, SEEK_SET);
        const std::string scratch = join_path(dir_, new_uuid());
        DROVER_CHECK(unpack("file", copy_.archive_fd, scratch));
        DROVER_TRY(archive_, open_readable(scratch + "/file"));
        copy_.archive_fd = archive_.get();
        return {};
    }

    // Makes skopeo skip the cached layers that this task may use, by creating empty files under their names.
    // Any manifest can list a private layer's digest, so all others must be downloaded. Layers of the same
    // repository qualify, because the registry grants access to them together with the manifest.
    Status add_placeholders() {
        DROVER_TRY(const auto keys, list_dir(catalog_.record_path()));
        for (const std::string& key : keys) {
            const auto other = catalog_.read_record(key);
            if (!other) continue;
            if (other->repository != pull_.repository &&
                std::count(pull_.identities.begin(), pull_.identities.end(), other->identity) == 0)
                continue;
            for (size_t index = 0; index < other->blobs.size(); ++index) {
                const std::string& blob = other->blobs[index];
                if (path_exists(blobs_ + blob)) continue;
                DROVER_CHECK(write_file(blobs_ + blob, ""));
                placeholders_[blob] = other->parsed.diff_ids[index];
            }
        }
        return {};
    }

    // Returns whether a skipped blob is needed after all, because its layer has been collected meanwhile or
    // was unpacked on top of different layers.
    bool remove_unusable_placeholders() {
        const size_t before = placeholders_.size();
        for (size_t index = 0; index < record_.blobs.size(); ++index)
            if (!path_exists(layer_path(index)) && placeholders_.erase(record_.blobs[index]) > 0)
                ::unlink((blobs_ + record_.blobs[index]).c_str());
        return placeholders_.size() < before;
    }

    // Runs skopeo, fills `record_` and holds its layers.
    Status download() {
        const auto run_skopeo = [&](const std::vector<std::string>& argv, const CommandOptions& options) {
            active_at_ = mono_now();
            return supervise("skopeo", argv, options, &Puller::watch_download);
        };
        const auto copied = copy_image(copy_, run_skopeo);
        if (!copied) {
            // skopeo's error quotes the registry, so only the file system can confirm a full disk.
            if (copied.error().message().find("no space left on device") != std::string::npos)
                DROVER_CHECK(check_space());
            return copied.error();
        }
        digest_ = *copied;
        DROVER_TRY(const auto text, read_file(blobs_ + digest_, kDocumentBytesMax).context("manifest"));
        DROVER_TRY(const Manifest manifest, parse_manifest(text));
        DROVER_TRY(record_.configuration,
                   read_file(blobs_ + manifest.config, kDocumentBytesMax).context("image configuration"));
        DROVER_TRY(record_.parsed, parse_configuration(record_.configuration));
        record_.blobs = manifest.blobs;
        if (record_.blobs.size() != record_.parsed.diff_ids.size())
            return make_error(Code::DataLoss, "the manifest lists {} layers, but the image configuration {}",
                              record_.blobs.size(), record_.parsed.diff_ids.size());
        DROVER_TRY(const auto lock, catalog_.lock(LOCK_SH));
        return catalog_.write_hold("pull-" + pull_.key, {dir_, pull_.key, record_.parsed.chain_ids});
    }

    // skopeo reports no progress without a terminal, so this measures its files.
    Status watch_download() {
        uint64_t bytes = 0;
        for (const std::string& dir : {dir_, blobs_}) {
            DROVER_TRY(const auto names, list_dir(dir));
            for (const std::string& name : names)
                if (!placeholders_.contains(name)) bytes += file_bytes(join_path(dir, name));
        }
        if (std::exchange(downloaded_, bytes) != bytes) active_at_ = mono_now();
        if (bytes > kDownloadBytesMax)
            return make_error(Code::ResourceExhausted, "the image is larger than {} GiB",
                              kDownloadBytesMax >> 30);
        if (pull_.activity_timeout_ns > 0 && mono_now() - active_at_ > pull_.activity_timeout_ns)
            return make_error(Code::Unavailable, "no data received within pull_activity_timeout ({})",
                              format_duration(pull_.activity_timeout_ns))
                .with_retry(Retry::Yes);
        progress_ = fmt::format("{:.1f} MiB received", static_cast<double>(bytes) / (1 << 20));
        return watch();
    }

    Status check_space() const {
        if (catalog_.has_less_than(kReservedSpace)) return Error::from_errno(catalog_.dir(), ENOSPC);
        return {};
    }

    Status watch() {
        DROVER_CHECK(check_space());
        ::utimensat(AT_FDCWD, dir_.c_str(), nullptr, 0);  // the collector's grace period starts here
        return pull_.tick(progress_);
    }

    Status add_layer(size_t index) {
        const std::string& blob = record_.blobs[index];
        if (const auto known = placeholders_.find(blob); known != placeholders_.end())
            return verify(index, known->second);
        if (!path_exists(blobs_ + blob))
            return make_error(Code::Unimplemented, "layers stored outside the registry are not supported");
        DROVER_TRY(const auto input, open_readable(blobs_ + blob));

        // The name includes the blob, so that an image with a false diff ID cannot delay the true one.
        WorkLock lock(catalog_.lock_path(record_.parsed.chain_ids[index] + "-" + blob));
        for (;; std::this_thread::sleep_for(std::chrono::milliseconds(50))) {
            DROVER_TRY(const auto state, lock.try_lock());
            if (state == WorkLock::State::Owned) break;
            DROVER_CHECK(watch());
        }
        // If the layer exists, the digest proves that this image contains it.
        const bool exists = path_exists(layer_path(index));
        const std::string scratch = join_path(dir_, new_uuid());
        DROVER_TRY(const auto digest, exists ? unpack("digest", input.get(), scratch)
                                             : unpack("layer", input.get(), scratch, index));
        DROVER_CHECK(verify(index, digest));
        if (exists) return {};
        if (::syncfs(input.get()) != 0) return Error::from_errno("sync " + dir_);
        if (::renameat2(AT_FDCWD, writable_layer(scratch).c_str(), AT_FDCWD, layer_path(index).c_str(),
                        RENAME_NOREPLACE) != 0 &&
            errno != EEXIST)
            return Error::from_errno("rename to " + layer_path(index));
        return {};
    }

    Status verify(size_t index, const std::string& digest) const {
        if (digest == record_.parsed.diff_ids[index]) return {};
        return make_error(Code::DataLoss,
                          "the content does not match its digest: found sha256:{}, expected sha256:{}",
                          digest, record_.parsed.diff_ids[index]);
    }

    // See unpack_command.h.
    Result<std::string> unpack(const char* mode, int input, const std::string& scratch,
                               size_t lower_layers = 0) {
        DROVER_CHECK(make_dirs(scratch));
        std::vector<std::string> argv{"/proc/self/exe", "unpack", mode, scratch};
        for (size_t index = 0; index < lower_layers; ++index) argv.push_back(layer_path(index));
        const std::vector<std::string> environment;
        DROVER_TRY(const auto result,
                   supervise("the unpacker", argv, {.environment = &environment, .inherited_fd = input},
                             &Puller::watch));
        if (result.exit_code == 0) return result.output;
        if (result.exit_code == kDiskFullExitCode) return Error::from_errno(catalog_.dir(), ENOSPC);
        return Error(Code::DataLoss,
                     visible(replace_all(trim(result.error_output).substr(0, 1000), "\n", "; ")));
    }

    // Runs a command until it exits or `check` fails.
    Result<CommandOutput> supervise(std::string_view name, const std::vector<std::string>& argv,
                                    CommandOptions options, Status (Puller::*check)()) {
        Status status;
        options.timeout_ns = 24 * kHour;  // `tick` enforces the task's timeout
        options.death_signal = SIGKILL;
        options.given_up = [&] {
            if (status) status = (this->*check)();
            return !status;
        };
        auto result = run_command(argv, options);
        DROVER_CHECK(status);
        if (!result || result->exit_code == 0) return result;
        if (result->exit_code > 128)
            return make_error(Code::Aborted, "{} was killed by signal {}", name, result->exit_code - 128)
                .with_retry(Retry::Yes);
        return result;
    }

    std::string layer_path(size_t index) const {
        return catalog_.layer_path(record_.parsed.chain_ids[index]);
    }

    const Catalog& catalog_;
    const Pull& pull_;
    const std::string dir_ = catalog_.pull_path(pull_.key), blobs_ = dir_ + "/blobs/sha256/";
    Copy copy_ = pull_.source;
    UniqueFd archive_;
    std::map<std::string, std::string> placeholders_;  // blob -> diff ID
    Record record_{.repository = pull_.repository, .identity = pull_.identities.front()};
    std::string digest_, progress_;
    uint64_t downloaded_ = 0;
    int64_t active_at_ = 0;
};

}  // namespace

Result<std::string> pull_image(const Catalog& catalog, const Pull& pull) {
    return Puller(catalog, pull).run();
}

}  // namespace drover::drivers::images
