// SPDX-License-Identifier: Apache-2.0
#include "cli/operator/debug_redact.h"

#include <set>

#include <nlohmann/json.hpp>

#include "base/strings.h"

namespace drover::cli {
namespace {

using Document = nlohmann::json;
constexpr std::string_view kRedacted = "(left out)";

std::set<std::string> name_set(std::string_view names) {
    const auto all = split(names, ' ');
    return {all.begin(), all.end()};
}

bool is_allowlisted(const std::string& name, ErrorTexts errors) {
    static const auto kAllowlist = name_set(
        "ID AllocID DeploymentID EvalID FollowupEvalID JobID NodeID ParentID PrevAllocID PrevNodeID "
        "DeviceIDs BlockedEval NextEval PreviousEval NextAllocation PreviousAllocation "
        "PreemptedAllocations PreemptedByAllocation PlacedCanaries Name NodeName Node Namespace Region "
        "Datacenter Datacenters NodeClass NodePool ComputedClass TaskGroup TaskName Type JobType Kind "
        "Driver Vendor Provider Scheduler Gang Quota QuotaLimitReached QuotaExhausted SchedulerAlgorithm "
        "Status StatusDescription ClientStatus ClientDescription DesiredStatus DesiredDescription "
        "SchedulingEligibility State TriggeredBy Subsystem SerfStatus Leader Voters Version "
        "VersionMetadata APIVersion RaftProtocol ServerName ServerDC ServerRegion Addr HTTPAddr HTTP RPC "
        "Serf BindAddr Servers IP HostIP CIDR Device Mountpoint CPU Unit Mode Label PortLabel AddressMode "
        "HostNetwork LTarget RTarget Operand Attribute Hook ChangeMode ChangeSignal KillSignal "
        "DelayFunction HealthCheck Spec Specs TimeZone DestPath RelativeDest User File Files ConfigPaths "
        "DataDir PluginDir AllocDir StateDir CgroupParent LogLevel LogFile MaxKillTimeout "
        "PciBusID PciSwitch LinkGroup Memory "
        "NetworkInterface Timestamp StartedAt FinishedAt LastRestart Since StableSince UpdateTime "
        "WaitUntil RequireProgressBy LastContact Address Alias Family @timestamp @level @module @message "
        "alloc_id eval_id node_id job_id namespace task driver plugin type");
    static const auto kErrors = name_set(
        "DisplayMessage Message Reason HealthDescription DriverError DriverMessage SetupError "
        "DownloadError ValidationError KillError KillReason RestartReason VaultError error reason");
    return kAllowlist.contains(name) || (errors == ErrorTexts::Kept && kErrors.contains(name));
}

// Redacts all values recursively and keeps the keys.
void hide_values(Document& value) {
    if (value.is_structured())
        for (auto& inner : value) hide_values(inner);
    else if (!value.is_null())
        value = kRedacted;
}

void redact_field(const std::string& name, Document& value, ErrorTexts errors) {
    // The keys in these objects are chosen by users, so the allowlist of field names does not apply. All of
    // their values are redacted, even numbers, which may be PINs.
    static const auto kFreeForm = name_set(
        "Config Env Meta CanaryMeta Options GetterOptions GetterHeaders Header Headers "
        "HTTPAPIResponseHeaders Policy Parameters Details Connect Secrets TaggedAddresses");
    // Fingerprinted node attributes and server tags hold no secrets.
    static const auto kPublicMaps = name_set("Attributes Tags");
    if (kFreeForm.contains(name)) return hide_values(value);
    if (value.is_array())
        for (auto& item : value) redact_field(name, item, errors);
    else if (value.is_object())
        for (auto field = value.begin(); field != value.end(); ++field) {
            if (!field->is_string() || !kPublicMaps.contains(name)) redact_field(field.key(), *field, errors);
        }
    else if (value.is_string() && !value.get_ref<const std::string&>().empty() &&
             !is_allowlisted(name, errors))
        value = kRedacted;
}

}  // namespace

Result<std::string> redacted_response(std::string_view json, ErrorTexts errors) {
    auto document = Document::parse(json, nullptr, false);
    if (document.is_discarded()) return Error(Code::DataLoss, "the response is not valid JSON");
    // Keep the agent's statistics, which are numbers encoded as strings.
    const auto stats = document.is_object() ? document.value("stats", Document()) : Document();
    // Some responses are just a string or a list of strings, which are server or region names. To keep those,
    // treat the whole document as the value of "Name", a field on the allowlist.
    redact_field("Name", document, errors);
    if (!stats.is_null()) document["stats"] = stats;
    return document.dump(2, ' ', false, Document::error_handler_t::replace) + "\n";
}

std::string redacted_log(std::string_view json_lines, ErrorTexts errors) {
    std::string out;
    for (const auto& text : split(json_lines, '\n')) {
        auto line = Document::parse(text, nullptr, false);
        if (!line.is_object()) continue;
        // Redact the messages from the driver manager, because they contain raw plugin output.
        if (errors == ErrorTexts::Redacted && line["@module"].dump().starts_with("\"client.driver_mgr."))
            line["@message"] = kRedacted;
        redact_field("", line, errors);
        out += line.dump(-1, ' ', false, Document::error_handler_t::replace) + "\n";
    }
    return out;
}

}  // namespace drover::cli
