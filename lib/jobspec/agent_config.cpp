// SPDX-License-Identifier: Apache-2.0
#include "jobspec/agent_config.h"

#include <sys/stat.h>
#include <unistd.h>

#include <utility>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "hcl/parser.h"
#include "jobspec/decode.h"
#include "proto/agent/config.pb.h"

namespace drover::jobspec {
namespace {

using agentconfig::AgentConfig;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

constexpr size_t kConfigBytesMax = 16u << 20;

// The key by which repeated blocks of one kind are the same block: their label, or `name` where a block has
// one.
const FieldDescriptor* merge_key(const google::protobuf::Descriptor* type) {
    for (int i = 0; i < type->field_count(); ++i)
        if (type->field(i)->options().GetExtension(model::hcl).kind() == model::HCL_LABEL)
            return type->field(i);
    const FieldDescriptor* name = type->FindFieldByName("name");
    return name && name->cpp_type() == FieldDescriptor::CPPTYPE_STRING ? name : nullptr;
}

// Keyring blocks of one provider differ by `name`. Empty for other blocks.
std::string keyring_name(const Message& block) {
    if (block.GetDescriptor() != agentconfig::Keyring::descriptor()) return "";
    const auto& settings = static_cast<const agentconfig::Keyring&>(block).settings().fields();
    const auto name = settings.find("name");
    return name == settings.end() ? "" : name->second.string_value();
}

// A consul or vault block without a name configures the cluster "default".
std::string merge_name(const Message& block, const FieldDescriptor* key) {
    const auto* type = block.GetDescriptor();
    const auto name = block.GetReflection()->GetString(block, key);
    const bool cluster =
        type == agentconfig::Consul::descriptor() || type == agentconfig::Vault::descriptor();
    return cluster && name.empty() ? "default" : name;
}

void merge_message(Message& into, const Message& over);

void merge_blocks(Message& into, const Message& over, const FieldDescriptor* field) {
    const auto* reflection = into.GetReflection();
    const FieldDescriptor* key = merge_key(field->message_type());
    for (int i = 0; i < reflection->FieldSize(over, field); ++i) {
        const Message& block = reflection->GetRepeatedMessage(over, field, i);
        Message* same = nullptr;
        for (int k = 0; key && k < reflection->FieldSize(into, field); ++k) {
            Message* candidate = reflection->MutableRepeatedMessage(&into, field, k);
            if (merge_name(*candidate, key) == merge_name(block, key) &&
                keyring_name(*candidate) == keyring_name(block))
                same = candidate;
        }
        if (same)
            merge_message(*same, block);
        else
            reflection->AddMessage(&into, field)->CopyFrom(block);
    }
}

// Replaces entries with the same key. MergeFrom() would keep both, since config.proto is optimized for size.
void merge_string_map(Message& into, const Message& over, const FieldDescriptor* field) {
    const auto* reflection = into.GetReflection();
    const FieldDescriptor* key = field->message_type()->map_key();
    const FieldDescriptor* value = field->message_type()->map_value();
    std::map<std::string, std::string> merged;
    for (const Message* layer : {&std::as_const(into), &over}) {
        for (int i = 0; i < reflection->FieldSize(*layer, field); ++i) {
            const Message& entry = reflection->GetRepeatedMessage(*layer, field, i);
            const auto* read = entry.GetReflection();
            merged[read->GetString(entry, key)] = read->GetString(entry, value);
        }
    }
    reflection->ClearField(&into, field);
    for (const auto& [name, text] : merged) {
        Message* entry = reflection->AddMessage(&into, field);
        entry->GetReflection()->SetString(entry, key, name);
        entry->GetReflection()->SetString(entry, value, text);
    }
}

void merge_message(Message& into, const Message& over) {
    if (into.GetDescriptor() == model::MapValue::descriptor()) {
        // Free-form: the later file's keys win, the others stay.
        auto& fields = *static_cast<model::MapValue&>(into).mutable_fields();
        for (const auto& [name, value] : static_cast<const model::MapValue&>(over).fields())
            fields[name] = value;
        return;
    }
    const auto* reflection = into.GetReflection();
    std::vector<const FieldDescriptor*> set;
    reflection->ListFields(over, &set);
    for (const FieldDescriptor* field : set) {
        if (field->is_map()) {
            merge_string_map(into, over, field);
        } else if (field->is_repeated()) {
            if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
                merge_blocks(into, over, field);
            } else {
                for (int i = 0; i < reflection->FieldSize(over, field); ++i)
                    reflection->AddString(&into, field, reflection->GetRepeatedString(over, field, i));
            }
        } else if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
            merge_message(*reflection->MutableMessage(&into, field), reflection->GetMessage(over, field));
        } else {
            switch (field->cpp_type()) {
                case FieldDescriptor::CPPTYPE_STRING:
                    reflection->SetString(&into, field, reflection->GetString(over, field));
                    break;
                case FieldDescriptor::CPPTYPE_INT64:
                    reflection->SetInt64(&into, field, reflection->GetInt64(over, field));
                    break;
                case FieldDescriptor::CPPTYPE_BOOL:
                    reflection->SetBool(&into, field, reflection->GetBool(over, field));
                    break;
                case FieldDescriptor::CPPTYPE_DOUBLE:
                    reflection->SetDouble(&into, field, reflection->GetDouble(over, field));
                    break;
                default:
                    abort_with("a scalar kind that config.proto does not use", __FILE__, __LINE__);
            }
        }
    }
}

// In the order of the file; what is not expected is named in the summary, where people's eyes and scripts
// look for it.
hcl::Diagnostics in_nomads_words(const hcl::Diagnostics& diagnostics, std::string_view source) {
    std::vector<hcl::Diagnostic> sorted = diagnostics.all();
    std::stable_sort(sorted.begin(), sorted.end(), [](const hcl::Diagnostic& a, const hcl::Diagnostic& b) {
        return a.subject && b.subject && a.subject->start.byte < b.subject->start.byte;
    });
    hcl::Diagnostics out;
    for (hcl::Diagnostic& diagnostic : sorted) {
        // Without variables a value is unknown only where its error has been said already.
        if (diagnostic.detail == kUnknownValue) continue;
        bool unexpected = diagnostic.summary == "Unsupported argument" ||
                          diagnostic.summary == "Unsupported block type" ||
                          diagnostic.summary == "Invalid label";
        if (unexpected && diagnostic.subject) {
            const hcl::Range& at = *diagnostic.subject;
            std::string key(source.substr(at.start.byte, at.end.byte - at.start.byte));
            if (key.size() > 1 && key[0] == '"') key = key.substr(1, key.size() - 2);
            diagnostic.summary = "unexpected keys " + key;
        }
        out.add(std::move(diagnostic));
    }
    return out;
}

}  // namespace

std::map<std::string, ConfigPlaces> plugin_config_places(const std::vector<std::string>& files) {
    const hcl::BodySchema plugins{.attributes = {}, .blocks = {{"plugin", {"name"}}}};
    const hcl::BodySchema configs{.attributes = {}, .blocks = {{"config", {}}}};
    std::map<std::string, ConfigPlaces> out;
    for (const std::string& file : files) {
        auto text = read_file(file, kConfigBytesMax);
        if (!text) continue;
        hcl::Diagnostics said;
        const hcl::File parsed = hcl::parse_hcl1(*text, file, said);
        if (said.has_errors()) continue;
        hcl::BodyPtr rest;
        for (const auto& plugin : parsed.body->partial_content(plugins, &rest, said).blocks)
            for (const auto& config : plugin.body->partial_content(configs, &rest, said).blocks)
                for (auto& [path, place] : config_locations(config))
                    out[plugin.labels[0]][path] = std::move(place);
    }
    return out;
}

Status parse_agent_config(const std::string& text, const std::string& name, AgentConfig& config) {
    hcl::Diagnostics diagnostics;
    // The dialect of these files has no expressions: a bare name or a function call is an error.
    hcl::File file = hcl::parse_hcl1(text, name, diagnostics);
    if (!diagnostics.has_errors()) {
        hcl::EvalContext context;
        context.variables_allowed = false;
        DecodeOptions options;
        options.merge_repeated_blocks = true;
        options.hooks["drover.agentconfig.Keyring"] = [](const hcl::Block& block, const hcl::EvalContext& scope,
                                                         Message& keyring, hcl::Diagnostics& said) {
            free_form(*block.body, scope, *static_cast<agentconfig::Keyring&>(keyring).mutable_settings(), said);
        };
        decode_body(*hcl::fold_case(file.body), context, config, diagnostics, options);
    }
    return in_nomads_words(diagnostics, file.source).status();
}

void merge_agent_config(AgentConfig& into, const AgentConfig& over) {
    merge_message(into, over);
}

Status load_agent_config(const std::string& path, AgentConfig& config, std::vector<std::string>& files,
                         const ConfigFileVisitor& visit) {
    struct stat st {};
    if (::stat(path.c_str(), &st) != 0) return Error::from_errno(fmt::format("configuration {}", path));
    std::vector<std::string> paths;
    if (S_ISDIR(st.st_mode)) {
        DROVER_TRY(auto names, list_dir(path));
        for (const std::string& name : names) {
            // Editors' leftovers are no configuration.
            if (name[0] == '.' || name[0] == '#' || ends_with(name, "~")) continue;
            if (!ends_with(name, ".hcl") && !ends_with(name, ".json")) continue;
            std::string file = join_path(path, name);
            if (::stat(file.c_str(), &st) == 0 && S_ISDIR(st.st_mode)) continue;
            paths.push_back(std::move(file));
        }
    } else {
        paths.push_back(path);
    }
    for (const std::string& file : paths) {
        DROVER_TRY(std::string text, read_file(file, kConfigBytesMax));
        AgentConfig one;
        DROVER_CHECK(parse_agent_config(text, file, one));
        if (visit) visit(file, one);
        merge_agent_config(config, one);
        files.push_back(file);
    }
    return {};
}

namespace {

void set_server_defaults(agentconfig::Server& server) {
    server.set_bootstrap_expect(1);
    server.set_raft_protocol(3);
    server.set_raft_multiplier(1);
    server.set_heartbeat_grace(10 * kSecond);
    server.set_min_heartbeat_ttl(10 * kSecond);
    server.set_max_heartbeats_per_second(50);
    server.set_failover_heartbeat_ttl(5 * kMinute);
    server.set_node_gc_threshold(24 * kHour);
    server.set_job_gc_interval(5 * kMinute);
    server.set_job_gc_threshold(4 * kHour);
    server.set_eval_gc_threshold(kHour);
    server.set_batch_eval_gc_threshold(24 * kHour);
    server.set_deployment_gc_threshold(kHour);
    server.set_csi_volume_claim_gc_interval(5 * kMinute);
    server.set_csi_volume_claim_gc_threshold(5 * kMinute);
    server.set_csi_plugin_gc_threshold(kHour);
    server.set_acl_token_gc_threshold(kHour);
    server.set_root_key_gc_interval(10 * kMinute);
    server.set_root_key_gc_threshold(kHour);
    server.set_root_key_rotation_threshold(720 * kHour);
    server.mutable_server_join()->set_retry_interval(30 * kSecond);
    server.mutable_server_join()->set_retry_max(0);
    server.set_plan_apply_pipeline(1);
    auto* rejected = server.mutable_plan_rejection_tracker();
    rejected->set_enabled(false);
    rejected->set_node_threshold(100);
    rejected->set_node_window(5 * kMinute);
    server.set_enable_event_broker(true);
    server.set_event_buffer_size(100);
    auto* search = server.mutable_search();
    search->set_fuzzy_enabled(true);
    search->set_limit_query(0);
    search->set_limit_results(100);
    search->set_min_term_length(2);
    server.set_job_default_priority(50);
    server.set_job_max_priority(100);
    server.set_job_max_count(50000);
    server.set_job_max_source_size("1M");
    server.set_job_tracked_versions(6);
    server.set_start_timeout(30 * kSecond);
    auto* introduction = server.mutable_client_introduction();
    introduction->set_enforcement("warn");
    introduction->set_default_identity_ttl(5 * kMinute);
    introduction->set_max_identity_ttl(30 * kMinute);
}

void set_retry_defaults(agentconfig::Retry& retry) {
    retry.set_attempts(12);
    retry.set_backoff(250 * kMillisecond);
    retry.set_max_backoff(kMinute);
}

void set_template_defaults(agentconfig::Template& render) {
    render.set_disable_file_sandbox(false);
    render.set_max_stale(87600 * kHour);
    render.set_block_query_wait(5 * kMinute);
    set_retry_defaults(*render.mutable_consul_retry());
    set_retry_defaults(*render.mutable_vault_retry());
    set_retry_defaults(*render.mutable_nomad_retry());
    render.set_vault_default_lease_duration(5 * kMinute);
}

void set_client_defaults(agentconfig::Client& client) {
    client.set_node_pool("default");
    client.mutable_server_join()->set_retry_interval(30 * kSecond);
    client.set_bind_wildcard_default_host_network(true);
    client.set_min_dynamic_port(20000);
    client.set_max_dynamic_port(32000);
    client.set_max_kill_timeout(30 * kSecond);
    client.set_urgent_stop_timeout(30 * kSecond);
    client.set_disable_remote_exec(false);
    client.set_no_host_uuid(true);
    client.set_gc_interval(kMinute);
    client.set_gc_disk_usage_threshold(80);
    client.set_gc_inode_usage_threshold(70);
    client.set_gc_max_allocs(50);
    client.set_gc_batch_logs_max_age(720 * kHour);
    client.set_gc_batch_logs_max_mb(4096);
    client.set_gc_parallel_destroys(2);
    client.set_gc_volumes_on_node_gc(false);
    client.set_cgroup_parent("drover");
    client.set_cni_path("/opt/cni/bin:/usr/libexec/cni:/usr/lib/cni");
    client.set_cni_config_dir("/opt/cni/config");
    client.set_bridge_network_name("nomad");
    client.set_bridge_network_subnet("172.26.64.0/20");
    client.set_restricted_network_subnet("172.26.128.0/17");
    client.set_bridge_network_hairpin_mode(false);
    set_template_defaults(*client.mutable_template_());
    auto* artifact = client.mutable_artifact();
    artifact->set_http_read_timeout(30 * kMinute);
    artifact->set_gcs_timeout(30 * kMinute);
    artifact->set_git_timeout(30 * kMinute);
    artifact->set_hg_timeout(30 * kMinute);
    artifact->set_s3_timeout(30 * kMinute);
    artifact->set_http_max_size("100GB");
    artifact->set_decompression_size_limit("100GB");
    artifact->set_decompression_file_count_limit(4096);
    client.set_nomad_service_discovery(true);
    client.mutable_users()->set_dynamic_user_min(80000);
    client.mutable_users()->set_dynamic_user_max(89999);
}

void set_other_defaults(AgentConfig& c) {
    c.set_log_rotate_duration(24 * kHour);
    c.set_syslog_facility("LOCAL0");
    auto* acl = c.mutable_acl();
    acl->set_enabled(false);
    acl->set_token_ttl(30 * kSecond);
    acl->set_policy_ttl(30 * kSecond);
    acl->set_role_ttl(30 * kSecond);
    acl->set_token_min_expiration_ttl(kMinute);
    acl->set_token_max_expiration_ttl(24 * kHour);
    c.mutable_tls()->set_tls_min_version("tls12");
    c.mutable_tls()->set_verify_server_hostname(true);
    auto* telemetry = c.mutable_telemetry();
    telemetry->set_in_memory_collection_interval(10 * kSecond);
    telemetry->set_in_memory_retention_period(kMinute);
    telemetry->set_collection_interval(kSecond);
    telemetry->set_filter_default(true);
    auto* autopilot = c.mutable_autopilot();
    autopilot->set_cleanup_dead_servers(true);
    autopilot->set_last_contact_threshold(200 * kMillisecond);
    autopilot->set_max_trailing_logs(250);
    autopilot->set_min_quorum(0);
    autopilot->set_server_stabilization_time(10 * kSecond);
    c.mutable_limits()->set_https_handshake_timeout("5s");
    c.mutable_limits()->set_http_max_conns_per_client(100);
    c.mutable_limits()->set_http_max_requests_per_client(2000);
    c.mutable_limits()->set_rpc_handshake_timeout("5s");
    c.mutable_limits()->set_rpc_max_conns_per_client(100);
    auto* rpc = c.mutable_rpc();
    rpc->set_accept_backlog(256);
    rpc->set_keep_alive_interval(30 * kSecond);
    rpc->set_connection_write_timeout(10 * kSecond);
    rpc->set_stream_open_timeout(75 * kSecond);
    rpc->set_stream_close_timeout(5 * kMinute);
    rpc->set_dial_timeout(10 * kSecond);
    c.mutable_ui()->set_enabled(true);
}

}  // namespace

AgentConfig default_agent_config() {
    AgentConfig c;
    c.set_region("global");
    c.set_datacenter("dc1");
    c.set_bind_addr("0.0.0.0");
    c.set_log_level("INFO");
    c.mutable_ports()->set_http(4646);
    c.mutable_ports()->set_rpc(4647);
    c.mutable_ports()->set_serf(4648);
    set_server_defaults(*c.mutable_server());
    set_client_defaults(*c.mutable_client());
    set_other_defaults(c);
    return c;
}

AgentConfig dev_agent_config() {
    AgentConfig c = default_agent_config();
    c.set_bind_addr("127.0.0.1");
    c.set_log_level("DEBUG");
    c.set_enable_debug(true);
    c.mutable_server()->set_enabled(true);
    c.mutable_client()->set_enabled(true);
    c.mutable_client()->set_network_interface("lo");  // ports of tasks are found where people look for them first
    c.mutable_client()->set_gc_disk_usage_threshold(99);
    c.mutable_client()->set_gc_inode_usage_threshold(99);
    c.mutable_client()->set_gc_max_allocs(50);
    c.mutable_telemetry()->set_prometheus_metrics(true);
    auto* raw_exec = c.add_plugin();
    raw_exec->set_name("raw_exec");
    (*raw_exec->mutable_config()->mutable_fields())["enabled"].set_bool_value(true);
    auto* docker = c.add_plugin();
    docker->set_name("docker");
    auto& volumes = *(*docker->mutable_config()->mutable_fields())["volumes"].mutable_map_value();
    (*volumes.mutable_fields())["enabled"].set_bool_value(true);
    return c;
}

}  // namespace drover::jobspec
