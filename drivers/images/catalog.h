// SPDX-License-Identifier: Apache-2.0
// Catalog: the files of an image store. README.md describes the layout and the locking.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "base/fd.h"
#include "base/result.h"
#include "drivers/images/limits.h"
#include "drivers/images/manifest.h"

namespace drover::drivers::images {

// The identity of the records that `drover image import` writes. Every task may use them.
inline constexpr char kImportIdentity[] = "import";
// The name under which the oci driver uses the store. It was the only user up to version 0.2.
inline constexpr char kOciUser[] = "oci";

// A completed pull.
struct Record {
    std::string repository;
    std::string identity;            // a hash of the credentials that were used
    std::string configuration;       // JSON, as the registry sent it
    std::vector<std::string> blobs;  // each is verified to decompress to the diff ID at the same index
    Configuration parsed;            // not stored
    // Records that were written by version 0.2 lack the next two.
    std::string name;                  // fully qualified, with the tag or digest
    std::string digest;                // of the manifest or index that the name referred to, in hexadecimal
    std::string pulled_by = kOciUser;  // see Retention::user

    std::string image_id() const { return sha256_hex(configuration); }
};

// Protects layers from collection.
struct Hold {
    std::string dir;  // see Request::holder_dir
    std::string key;  // of the record
    std::vector<std::string> chain_ids;
    std::string image_id;  // in hexadecimal; protects the derived files
};

class Catalog {
 public:
    explicit Catalog(std::string dir) : dir_(std::move(dir)) {}

    Status create() const;
    const std::string& dir() const { return dir_; }
    // Without an argument, these return the parent directory.
    std::string record_path(const std::string& key = "") const { return dir_ + "/records/" + key; }
    std::string layer_path(const std::string& chain_id = "") const { return dir_ + "/layers/" + chain_id; }
    std::string hold_path(const std::string& name = "") const { return dir_ + "/holds/" + name; }
    std::string pin_path(const std::string& key = "") const { return dir_ + "/pins/" + key; }
    std::string size_path(const std::string& chain_id = "") const { return dir_ + "/sizes/" + chain_id; }
    std::string derived_path(const std::string& image_id = "") const { return dir_ + "/derived/" + image_id; }
    std::string delay_path(const std::string& user = "") const { return dir_ + "/delays/" + user; }
    std::string users_path(const std::string& key = "") const { return dir_ + "/users/" + key; }
    std::string pull_path(const std::string& key = "") const { return dir_ + "/pulls/" + key; }
    std::string lock_path(const std::string& name = "") const { return dir_ + "/locks/" + name; }
    std::string trash_path(const std::string& name = "") const { return dir_ + "/trash/" + name; }

    // Locks the catalog until the descriptor is closed: LOCK_SH to change a record or a hold, LOCK_EX to
    // collect.
    Result<UniqueFd> lock(int mode) const;

    // These return DataLoss if the file is damaged.
    Result<Record> read_record(const std::string& key) const;
    Result<Hold> read_hold(const std::string& name) const;

    // The caller of these holds the lock.
    Status write_record(const std::string& key, const Record& record) const;
    Status write_hold(const std::string& name, const Hold& hold) const;
    void end_hold(const std::string& name) const;  // also notes the time as the image's last use
    Status pin(const std::string& key) const;
    Status unpin(const std::string& key) const;
    Status remove_record(const std::string& key) const;  // and its pin and users

    // Returns whether the collector must keep the image although no task uses it.
    bool is_pinned(const std::string& key, const Record& record) const;
    // Returns a layer's disk usage, which is measured once. The caller must not hold the lock.
    uint64_t layer_bytes(const std::string& chain_id) const;

    bool has_less_than(FreeSpace wanted) const;  // of bytes or inodes

 private:
    const std::string dir_;
};

}  // namespace drover::drivers::images
