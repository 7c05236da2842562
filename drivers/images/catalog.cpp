// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/catalog.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/disk_usage.h"
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "base/uuid.h"

namespace drover::drivers::images {

Status Catalog::create() const {
    for (const auto& path :
         {record_path(), layer_path(), hold_path(), pull_path(), lock_path(), trash_path()})
        DROVER_CHECK(make_dirs(path));
    return {};
}

Result<UniqueFd> Catalog::lock(int mode) const {
    UniqueFd dir(::open(dir_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!dir) return Error::from_errno("open " + dir_);
    while (::flock(dir.get(), mode) != 0)
        if (errno != EINTR) return Error::from_errno("lock " + dir_);
    return dir;
}

Result<Record> Catalog::read_record(const std::string& key) const {
    DROVER_TRY(const std::string text, read_file(record_path(key)));
    const auto file = try_parse_json(text);
    Record record{.repository = text_at(file, "repository"),
                  .identity = text_at(file, "identity"),
                  .configuration = text_at(file, "configuration"),
                  .blobs = strings_at(file, "blobs"),
                  .name = text_at(file, "name"),
                  .digest = text_at(file, "digest")};
    if (std::string user = text_at(file, "pulled_by"); !user.empty()) record.pulled_by = std::move(user);
    auto parsed = parse_configuration(record.configuration);
    if (!parsed || parsed->diff_ids.size() != record.blobs.size())
        return make_error(Code::DataLoss, "{} is damaged", record_path(key));
    record.parsed = std::move(*parsed);
    return record;
}

Status Catalog::write_record(const std::string& key, const Record& record) const {
    return write_file_durable(record_path(key), dump_json({{"repository", record.repository},
                                                           {"identity", record.identity},
                                                           {"configuration", record.configuration},
                                                           {"blobs", record.blobs},
                                                           {"name", record.name},
                                                           {"digest", record.digest},
                                                           {"pulled_by", record.pulled_by}}));
}

Result<Hold> Catalog::read_hold(const std::string& name) const {
    DROVER_TRY(const std::string text, read_file(hold_path(name)));
    const auto file = try_parse_json(text);
    if (!file.is_object()) return make_error(Code::DataLoss, "{} is damaged", hold_path(name));
    return Hold{text_at(file, "dir"), text_at(file, "key"), strings_at(file, "chain_ids"),
                text_at(file, "image_id")};
}

// Does not sync, because no task survives a power failure.
Status Catalog::write_hold(const std::string& name, const Hold& hold) const {
    const std::string temporary = hold_path(new_uuid());
    DROVER_CHECK(write_file(temporary, dump_json({{"dir", hold.dir},
                                                  {"key", hold.key},
                                                  {"chain_ids", hold.chain_ids},
                                                  {"image_id", hold.image_id}})));
    if (::rename(temporary.c_str(), hold_path(name).c_str()) != 0)
        return Error::from_errno("rename " + temporary);
    return {};
}

void Catalog::end_hold(const std::string& name) const {
    if (const auto hold = read_hold(name)) ::utimensat(AT_FDCWD, record_path(hold->key).c_str(), nullptr, 0);
    ::unlink(hold_path(name).c_str());
}

// A pin is a file of its own, because each refresh of a tag replaces the record.
Status Catalog::pin(const std::string& key) const {
    DROVER_CHECK(make_dirs(pin_path()));
    DROVER_CHECK(fsync_dir(dir_));
    return write_file_durable(pin_path(key), "");
}

Status Catalog::unpin(const std::string& key) const {
    if (!path_exists(pin_path(key))) return {};
    DROVER_CHECK(remove_tree(pin_path(key)));
    return fsync_dir(pin_path());
}

Status Catalog::remove_record(const std::string& key) const {
    DROVER_CHECK(unpin(key));
    DROVER_CHECK(remove_tree(record_path(key)));
    return remove_tree(users_path(key));
}

bool Catalog::is_pinned(const std::string& key, const Record& record) const {
    return record.identity == kImportIdentity || path_exists(pin_path(key));
}

uint64_t Catalog::layer_bytes(const std::string& chain_id) const {
    if (const auto known = parse_uint(read_file(size_path(chain_id)).value_or(""))) return *known;
    const uint64_t bytes = tree_disk_bytes(layer_path(chain_id));
    // The layer may have been collected during the measurement.
    if (const auto held = lock(LOCK_SH); held && path_exists(layer_path(chain_id)) && make_dirs(size_path()))
        static_cast<void>(write_file(size_path(chain_id), std::to_string(bytes)));
    return bytes;
}

bool Catalog::has_less_than(FreeSpace wanted) const {
    struct statvfs disk {};
    if (::statvfs(dir_.c_str(), &disk) != 0) return false;
    const uint64_t bytes = std::min(disk.f_blocks * disk.f_frsize / 100 * wanted.percent, wanted.bytes_max);
    return disk.f_bavail * disk.f_frsize < bytes || disk.f_favail < disk.f_files / 100 * wanted.percent;
}

}  // namespace drover::drivers::images
