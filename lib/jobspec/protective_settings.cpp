// SPDX-License-Identifier: Apache-2.0
#include "jobspec/protective_settings.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/strings.h"
#include "jobspec/client_options.h"
#include "proto/agent/config.pb.h"

namespace drover::jobspec {
namespace {

void find_unenforced_server_settings(const agentconfig::AgentConfig& config,
                                     std::vector<std::string>& problems) {
    if (const auto& size = config.server().job_max_source_size(); !parse_bytes(size))
        problems.push_back(
            fmt::format("server.job_max_source_size is {:?}, expected a size like \"1M\", or \"0\"", size));
    if (!config.sentinel().fields().empty())
        problems.emplace_back("sentinel: drover does not evaluate Sentinel policies; remove the block");
    const auto check_submitter_tokens = [&](std::string_view name, const auto& block) {
        if (block.has_allow_unauthenticated() && !block.allow_unauthenticated())
            problems.push_back(fmt::format(
                "{0}.allow_unauthenticated is false, but drover does not check a job submitter's {0} token; "
                "restrict the roles of workload identities and remove the key",
                name));
    };
    for (const auto& consul : config.consul()) check_submitter_tokens("consul", consul);
    for (const auto& vault : config.vault()) {
        check_submitter_tokens("vault", vault);
        if (!vault.task_token_ttl().empty())
            problems.emplace_back(
                "vault.task_token_ttl does not limit the tokens of tasks; set the TTL in the Vault role and "
                "remove the key");
    }
}

// Returns true if the value is safe as a source in a Content-Security-Policy header: it has no character that
// would end the directive or the header.
bool is_policy_source(const model::Value& value) {
    const auto& text = value.string_value();
    return !text.empty() &&
           std::ranges::all_of(text, [](char c) { return c >= ' ' && c <= '~' && c != ';' && c != ','; });
}

}  // namespace

void ProtectiveSwitches::add(const std::string& source, const agentconfig::AgentConfig& layer) {
    const auto track = [&](const std::string& key, bool present, bool enabled) {
        if (enabled) {
            enabled_by_[key] = source;
            disabled_by_.erase(key);
        } else if (present && enabled_by_.contains(key)) {
            disabled_by_[key] = source;
        }
    };
    const auto& tls = layer.tls();
    const auto& client = layer.client();
    track("acl.enabled", layer.acl().has_enabled(), layer.acl().enabled());
    track("audit.enabled", layer.audit().has_enabled(), layer.audit().enabled());
    track("tls.http", tls.has_http(), tls.http());
    track("tls.rpc", tls.has_rpc(), tls.rpc());
    track("tls.verify_server_hostname", tls.has_verify_server_hostname(), tls.verify_server_hostname());
    track("tls.verify_https_client", tls.has_verify_https_client(), tls.verify_https_client());
    track("client.disable_remote_exec", client.has_disable_remote_exec(), client.disable_remote_exec());
    track("client.default_ineligible", client.has_default_ineligible(), client.default_ineligible());
}

std::vector<std::string> ProtectiveSwitches::conflicts() const {
    std::vector<std::string> problems;
    for (const auto& [key, source] : disabled_by_)
        problems.push_back(
            fmt::format("{} is true in {}, but {} turns it off; remove one of the two settings", key,
                        enabled_by_.at(key), source));
    return problems;
}

std::vector<std::string> unenforced_settings(const agentconfig::AgentConfig& config) {
    std::vector<std::string> problems;
    if (config.client().enabled()) problems = unenforced_options(config.client());
    if (config.server().enabled()) find_unenforced_server_settings(config, problems);
    for (auto& problem : read_ui_policy(config).problems) problems.push_back(std::move(problem));
    std::ranges::sort(problems);
    return problems;
}

UiPolicy read_ui_policy(const agentconfig::AgentConfig& config) {
    const std::vector<std::string> known = {"connect_src", "default_src", "form_action", "frame_ancestors",
                                            "img_src",     "script_src",  "style_src"};
    UiPolicy policy;
    for (const auto& [key, value] : config.ui().content_security_policy().fields()) {
        const auto& items = value.list_value().values();
        if (std::ranges::find(known, key) == known.end()) {
            policy.problems.push_back(fmt::format(
                "ui.content_security_policy: unknown key {:?}, expected one of {}", key, join(known, ", ")));
        } else if (!value.has_list_value() || !std::all_of(items.begin(), items.end(), is_policy_source)) {
            policy.problems.push_back(
                fmt::format("ui.content_security_policy.{}: expected a list of sources like [\"'self'\"], in "
                            "printable ASCII without ; or ,",
                            key));
        } else if (!items.empty()) {
            std::vector<std::string> sources;
            for (const auto& item : items) sources.push_back(item.string_value());
            policy.sources[replace_all(key, "_", "-")] = join(sources, " ");
        }
    }
    return policy;
}

}  // namespace drover::jobspec
