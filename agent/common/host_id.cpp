// SPDX-License-Identifier: Apache-2.0
#include "agent/common/host_id.h"

#include "base/files.h"
#include "base/hex.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "crypto/digest.h"

namespace drover::agent {
namespace {

constexpr size_t kUuidDigits = 32;

std::string with_uuid_dashes(std::string digits) {
    for (const size_t at : {8u, 13u, 18u, 23u}) digits.insert(at, "-");
    return digits;
}

std::string host_uuid(const std::string& boot_id) {
    for (const char* path : {"/sys/class/dmi/id/product_uuid", "/etc/machine-id"}) {
        auto id = to_lower(trim(read_file(path, 1 << 16).value_or("")));
        if (id.size() == kUuidDigits) id = with_uuid_dashes(id);
        if (is_uuid(id)) return id;
    }
    return boot_id;
}

}  // namespace

Status store_host_node_id(const std::string& client_dir, const std::string& boot_id) {
    const auto path = client_dir + "/client-id";
    if (path_exists(path)) return {};
    // The UUIDs of one vendor's machines often share a prefix, so their short IDs would collide unhashed.
    DROVER_TRY(const auto hash, crypto::digest("sha512", host_uuid(boot_id)));
    return write_file_durable(path, with_uuid_dashes(hex(hash).substr(0, kUuidDigits)), 0600);
}

}  // namespace drover::agent
