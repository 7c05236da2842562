// SPDX-License-Identifier: Apache-2.0
#include "model/shortages.h"

#include <algorithm>

#include "base/strings.h"
#include "model/status.h"

namespace drover::model {
namespace {

constexpr std::string_view kQueueTurn = "turn in the queue";
constexpr std::string_view kGangPrefix = "gang ";
constexpr std::string_view kDriverPrefix = "driver ";
constexpr std::string_view kUnhealthyDriver = "unhealthy";
constexpr std::string_view kClaimedVolumePrefix = "claimed on another node, ";
constexpr std::string_view kDistinctPropertyPrefix = "distinct_property";

}  // namespace

ShortageKind shortage_kind(const Shortage& shortage) {
    const std::string_view what = shortage.what();
    if (what == kRestoreShortage) return ShortageKind::Restore;
    if (what == kOtherNodeShortage) return ShortageKind::OtherNode;
    if (what == kReservedShortage) return ShortageKind::Reserved;
    if (what == kQueueTurn) return ShortageKind::QueueTurn;
    if (what.starts_with(kGangPrefix)) return ShortageKind::Gang;
    if (what.starts_with("${")) return ShortageKind::Constraint;
    const auto is_unhealthy = [](const std::string& found) { return found.starts_with(kUnhealthyDriver); };
    if (what.starts_with(kDriverPrefix) && std::ranges::any_of(shortage.found(), is_unhealthy))
        return ShortageKind::UnhealthyDriver;
    return ShortageKind::Other;
}

Shortage queue_turn_shortage() {
    Shortage shortage;
    shortage.set_what(std::string(kQueueTurn));
    shortage.add_found("other waiting jobs are offered the free capacity first");
    return shortage;
}

std::string gang_shortage(std::string_view gang) {
    return fmt::format("{}{}", kGangPrefix, gang);
}

std::string driver_shortage(std::string_view driver) {
    return fmt::format("{}{}", kDriverPrefix, driver);
}

std::string unhealthy_driver_text(std::string_view description) {
    return description.empty() ? std::string(kUnhealthyDriver)
                               : fmt::format("{}: {}", kUnhealthyDriver, description);
}

std::string claimed_volume_text(std::string_view node_id, std::string_view node_status) {
    return fmt::format("{}{:.8}, which is {}", kClaimedVolumePrefix, node_id, node_status);
}

bool is_claimed_on_unavailable_node(std::string_view found) {
    return found.starts_with(kClaimedVolumePrefix) &&
           !found.ends_with(fmt::format("is {}", kNodeStatusReady));
}

LabelKind label_kind(std::string_view label) {
    if (label == kMissingDriversLabel) return LabelKind::MissingDrivers;
    if (label == kDistinctHostsLabel) return LabelKind::DistinctHosts;
    if (label.starts_with(kDistinctPropertyPrefix)) return LabelKind::DistinctProperty;
    if (label.starts_with("devices: ")) return LabelKind::Devices;  // Nomad has several such labels
    return LabelKind::Other;
}

std::string distinct_property_label(std::string_view target, std::string_view value, int64_t allocs) {
    return fmt::format("{}: {}={} used by {} allocs", kDistinctPropertyPrefix, target, value, allocs);
}

std::string without_property_value(std::string_view label) {
    return std::string(label.substr(0, label.find('=')));
}

QuotaShortageKind quota_shortage_kind(std::string_view message) {
    if (message.ends_with(kExceedsWholeQuota)) return QuotaShortageKind::NeverFits;
    if (message.find(kQuotaIsReserved) != std::string_view::npos) return QuotaShortageKind::Reserved;
    return QuotaShortageKind::Exhausted;
}

std::string without_quota_usage(std::string_view message) {
    return std::string(message.substr(0, message.rfind(',')));
}

}  // namespace drover::model
