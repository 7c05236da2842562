// SPDX-License-Identifier: Apache-2.0
// Nothing is synced to disk, because a power failure clears the faults anyway.
#include "devices/nvidia/fault_store.h"

#include "base/files.h"
#include "base/strings.h"

namespace drover::devices {

Status FaultStore::open(const std::string& dir, const std::string& boot_id) {
    dir_ = join_path(dir, boot_id);
    if (!path_exists(dir)) return {};
    DROVER_TRY(const auto boots, list_dir(dir));
    for (const auto& boot : boots)
        if (boot != boot_id) DROVER_CHECK(remove_tree(join_path(dir, boot)));
    if (!path_exists(dir_)) return {};
    DROVER_TRY(const auto files, list_dir(dir_));
    for (const auto& file : files)
        if (const auto parts = split(file, '@'); parts.size() == 2)
            if (const auto xid = parse_int(parts[1]))
                stored_[{replace_all(parts[0], "%2F", "/"), *xid}] = true;
    return {};
}

std::string FaultStore::path(const Fault& fault) const {
    // The MIG UUIDs of older drivers contain slashes.
    return fmt::format("{}/{}@{}", dir_, replace_all(fault.first, "/", "%2F"), fault.second);
}

std::set<int64_t> FaultStore::xids(const std::string& uuid) const {
    std::set<int64_t> out;
    for (const auto& [fault, stored] : stored_)
        if (fault.first == uuid) out.insert(fault.second);
    return out;
}

void FaultStore::add(const std::string& uuid, int64_t xid) {
    stored_.emplace(Fault(uuid, xid), false);
}

Status FaultStore::flush() {
    for (auto& [fault, stored] : stored_) {
        if (stored || dir_.empty()) continue;
        DROVER_CHECK(make_dirs(dir_));
        DROVER_CHECK(write_file(path(fault), ""));
        stored = true;
    }
    return {};
}

Status FaultStore::clear(const std::string& uuid) {
    for (const int64_t xid : xids(uuid)) {
        const Fault fault(uuid, xid);
        if (stored_.at(fault)) DROVER_CHECK(remove_tree(path(fault)));
        stored_.erase(fault);
    }
    return {};
}

}  // namespace drover::devices
