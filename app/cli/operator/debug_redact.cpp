// SPDX-License-Identifier: Apache-2.0
#include "cli/operator/debug_redact.h"

#include <set>

#include "base/json.h"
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
        "Recovery RequiredTopology PreferredTopology "
        "NetworkInterface Timestamp StartedAt FinishedAt LastRestart Since StableSince UpdateTime "
        "WaitUntil RequireProgressBy LastContact Address Alias Family @timestamp @level @module @message "
        "alloc_id eval_id node_id job_id namespace task driver plugin type @caller AgentID Topic OS version");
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
        "HTTPAPIResponseHeaders Policy Parameters Details Connect Secrets TaggedAddresses Environment Items "
        "DebugConfig ExtraClaims");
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

// Returns the position of a level such as "[INFO]" in a text log line, or npos.
size_t find_level_tag(const std::string& line) {
    size_t first = std::string::npos;
    for (const char* tag : {"[TRACE] ", "[DEBUG] ", "[INFO] ", "[WARN] ", "[ERROR] "})
        first = std::min(first, line.find(tag));
    return first;
}

// Cuts a text log line at plugin output, or at the first value that is quoted or not on the allowlist.
std::string redacted_text_line(const std::string& line) {
    const auto cut_after = [&](size_t at) { return line.substr(0, at + 1).append(kRedacted); };
    const size_t plugin = line.find(' ', line.find("client.driver_mgr."));
    for (size_t equals = line.find('='); equals < plugin; equals = line.find('=', equals + 1)) {
        const size_t key = line.rfind(' ', equals) + 1;
        if (line[equals + 1] == '"' || !is_allowlisted(line.substr(key, equals - key), ErrorTexts::Redacted))
            return cut_after(equals);
    }
    return plugin == std::string::npos ? line : cut_after(plugin);
}

}  // namespace

Result<std::string> redacted_response(std::string_view json, ErrorTexts errors) {
    auto document = try_parse_json(json);
    if (document.is_discarded()) return Error(Code::DataLoss, "the response is not valid JSON");
    // Keep the agent's statistics, which are numbers encoded as strings.
    const auto stats = document.is_object() ? document.value("stats", Document()) : Document();
    // Some responses are just a string or a list of strings, which are server or region names. To keep those,
    // treat the whole document as the value of "Name", a field on the allowlist.
    redact_field("Name", document, errors);
    if (!stats.is_null()) document["stats"] = stats;
    return dump_json(document, {.indent = 2}) + "\n";
}

std::string redacted_log(std::string_view json_lines, ErrorTexts errors) {
    std::string out;
    for (const auto& text : split(json_lines, '\n')) {
        auto line = try_parse_json(text);
        if (!line.is_object()) continue;
        // Redact the messages from the driver manager, because they contain raw plugin output.
        if (errors == ErrorTexts::Redacted &&
            dump_json_or_throw(line.value("@module", Document())).starts_with("\"client.driver_mgr."))
            line["@message"] = kRedacted;
        redact_field("", line, errors);
        out += dump_json(line) + "\n";
    }
    return out;
}

std::string redacted_export(std::string_view lines, ErrorTexts errors) {
    std::string out;
    for (const auto& line : split(lines, '\n')) {
        const size_t json = line.find("{\"@"), level = find_level_tag(line);
        if (json < level)
            out += redacted_log(line.substr(json), errors);
        else if (errors == ErrorTexts::Kept)
            out += line + "\n";
        else if (level != std::string::npos)
            out += redacted_text_line(line) + "\n";
    }
    return out;
}

}  // namespace drover::cli
