// SPDX-License-Identifier: Apache-2.0
// Lets drivers with different `gc` settings share a store. Each publishes its delay there, and an unused
// image stays for the longest delay of the drivers that have used it.
#pragma once
#include <optional>
#include <string>

#include "drivers/images/catalog.h"

namespace drover::drivers::images {

struct Retention {
    std::string user;                 // identifies the driver across restarts; a file name
    std::optional<int64_t> delay_ns;  // nullopt: the driver's images are never collected
};

// Makes the delay known to the collectors of other drivers, which keep this driver's images until it is.
void publish_retention(const Catalog& catalog, const Retention& own);

// Notes that `user` uses a record. The caller holds the catalog's lock.
Status add_record_user(const Catalog& catalog, const std::string& key, const Record& record,
                       const std::string& user);

// Returns how long the record stays after its last use, or nullopt for ever. The caller holds the lock.
std::optional<int64_t> record_delay_ns(const Catalog& catalog, const std::string& key, const Record& record,
                                       const Retention& own);

// Returns whether all drivers have a delay of 0.
bool retains_nothing(const Catalog& catalog, const Retention& own);

}  // namespace drover::drivers::images
