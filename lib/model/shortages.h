// SPDX-License-Identifier: Apache-2.0
// The texts in a failed placement's metrics that decisions depend on, and their kinds. Evaluations store only
// the texts, so this is the one translator from text to kind. Stored evaluations and released programs rely
// on the wording: it must not change.
#pragma once
#include <cstdint>
#include <string>
#include <string_view>

#include "proto/model/shortage.pb.h"

namespace drover::model {

// An entry of AllocationMetric.shortages.
enum class ShortageKind {
    Other,
    Gang,             // the group's gang does not fit as a whole
    Restore,          // placement waits for nodes that are missing since a snapshot restore
    Reserved,         // the capacity is reserved for a job ahead in the queue
    QueueTurn,        // there is capacity, but other waiting jobs are offered it first
    OtherNode,        // the job avoids a node for a while, because it has failed there
    Constraint,       // a constraint on a node attribute; `found` has the nodes' values
    UnhealthyDriver,  // some node has the driver, but it is unhealthy
};
ShortageKind shortage_kind(const Shortage& shortage);

// Values of Shortage.what.
inline constexpr char kRestoreShortage[] = "snapshot restore";
inline constexpr char kReservedShortage[] = "free capacity";
inline constexpr char kOtherNodeShortage[] = "another node";
Shortage queue_turn_shortage();
std::string gang_shortage(std::string_view gang);
std::string driver_shortage(std::string_view driver);

// Values of Shortage.found.
std::string unhealthy_driver_text(std::string_view description);
std::string claimed_volume_text(std::string_view node_id, std::string_view node_status);
// Returns true if `found` says that a sticky volume's data is on a node that takes no allocations.
bool is_claimed_on_unavailable_node(std::string_view found);

// A key of AllocationMetric.constraint_filtered or dimension_exhausted.
enum class LabelKind { Other, MissingDrivers, DistinctHosts, DistinctProperty, Devices };
LabelKind label_kind(std::string_view label);

inline constexpr char kMissingDriversLabel[] = "missing drivers";
inline constexpr char kDistinctHostsLabel[] = "distinct_hosts";
inline constexpr char kNoDevicesLabel[] = "devices: no devices match request";
std::string distinct_property_label(std::string_view target, std::string_view value, int64_t allocs);
// Shortens such a label to one that is the same for all values of the property.
std::string without_property_value(std::string_view label);

// An entry of AllocationMetric.quota_exhausted.
enum class QuotaShortageKind {
    Exhausted,
    Reserved,   // the message has kQuotaIsReserved
    NeverFits,  // the message ends with kExceedsWholeQuota
};
QuotaShortageKind quota_shortage_kind(std::string_view message);

inline constexpr std::string_view kQuotaIsReserved = "but reserved for a job ahead in the queue";
inline constexpr std::string_view kExceedsWholeQuota = "; it cannot fit until the quota is raised";
// Removes the quota's current usage, which follows the message's last comma.
std::string without_quota_usage(std::string_view message);

}  // namespace drover::model
