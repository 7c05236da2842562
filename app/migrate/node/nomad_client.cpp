// SPDX-License-Identifier: Apache-2.0
#include "migrate/node/nomad_client.h"

#include "base/strings.h"
#include "base/uuid.h"
#include "migrate/codec/messages.h"
#include "migrate/node/bolt.h"
#include "model/status.h"
#include "model/volumes.h"

namespace drover::migrate {
namespace {

constexpr std::string_view kClientSchema = "3";

// Returns null for a missing key.
Result<Record> decode_key(const BoltBucket& bucket, std::string_view key) {
    if (!bucket.values.contains(key)) return Record();
    return decode_msgpack(bucket.value(key)).context(key);
}

// An unknown record might hold something that a task needs.
template <class Map>
Status check_known_keys(const Map& found, std::initializer_list<std::string_view> known) {
    for (const auto& [key, value] : found)
        if (std::ranges::find(known, key) == known.end())
            return make_error(Code::Unimplemented,
                              "unknown record {:?}, possibly from a newer version of Nomad",
                              valid_utf8(std::string(key.substr(0, 64))));
    return {};
}

Status decode_task(const BoltBucket& bucket, NomadTask& task) {
    DROVER_CHECK(check_known_keys(bucket.values, {"local_state", "task_state"}));
    DROVER_TRY(task.local, decode_key(bucket, "local_state"));
    DROVER_TRY(const auto state, decode_key(bucket, "task_state"));
    return state.is_null() ? Status() : fill_message(state, task.state);
}

Status decode_alloc(std::string_view id, const BoltBucket& bucket, NomadAlloc& out) {
    DROVER_CHECK(check_known_keys(bucket.values,
                                  {"acknowledged_state", "alloc", "alloc_consul_acl_token_identities",
                                   "alloc_identities", "alloc_volume", "deploy_status", "network_status"}));
    DROVER_TRY(const auto alloc, decode_key(bucket, "alloc"));
    DROVER_CHECK(fill_message(member(alloc, "Alloc"), out.alloc));
    if (out.alloc.id() != id) return Error(Code::DataLoss, "the record has another allocation's ID");
    if (!model::find_group(out.alloc.job(), out.alloc.task_group()))
        return make_error(Code::DataLoss, "its job has no group {:?}", out.alloc.task_group());
    DROVER_TRY(const auto deployment, decode_key(bucket, "deploy_status"));
    if (const auto& status = member(deployment, "DeploymentStatus"); !status.is_null())
        DROVER_CHECK(fill_message(status, out.deployment_status.emplace()));
    DROVER_TRY(const auto volumes, decode_key(bucket, "alloc_volume"));
    out.csi_volumes = member(member(volumes, "State"), "CSIVolumes");
    DROVER_TRY(const auto tokens, decode_key(bucket, "alloc_consul_acl_token_identities"));
    out.consul_tokens = member(tokens, "Tokens");
    for (const auto& task : out.group().tasks()) {
        const auto& name = task.name();
        if (!is_file_name(name) || out.tasks.contains(name))
            return make_error(Code::DataLoss, "invalid task name {:?}", name);
        DROVER_CHECK(decode_task(bucket.bucket("task-" + name), out.tasks[name]).context("task " + name));
    }
    return {};
}

Status decode_host_volume(std::string_view bytes, model::HostVolume& out) {
    DROVER_TRY(const auto record, decode_msgpack(bytes));
    DROVER_CHECK(fill_message(member(record, "CreateReq"), out));
    if (!is_uuid(out.id())) return Error(Code::DataLoss, "its ID is not a UUID");
    out.set_host_path(valid_utf8(string_member(record, "HostPath")));
    out.set_state(std::string(model::kVolumeReady));
    return {};
}

}  // namespace

const model::TaskGroup& NomadAlloc::group() const {
    return *model::find_group(alloc.job(), alloc.task_group());
}

bool NomadAlloc::ended() const {
    return std::ranges::all_of(tasks, [this](const auto& entry) {
        return entry.second.state.state() == model::kTaskStateDead ||
               (model::client_terminal(alloc) && entry.second.config().is_null());
    });
}

Result<NomadClient> decode_nomad_client(std::string_view file) {
    DROVER_TRY(const auto bolt, parse_bolt(file));
    const auto& root = bolt.root;
    if (const auto schema = root.bucket("meta").value("version"); schema != kClientSchema)
        return make_error(Code::Unimplemented, "schema version {:?}, expected {:?}",
                          valid_utf8(std::string(schema.substr(0, 16))), kClientSchema);
    DROVER_CHECK(check_known_keys(
        root.buckets, {"allocations", "check_results", "devicemanager", "drivermanager", "dynamicplugins",
                       "host_volumes_to_create", "meta", "node", "node_identity", "nodemeta"}));
    NomadClient out;
    out.transaction = bolt.transaction;
    for (const auto& [id, bucket] : root.bucket("allocations").buckets) {
        // A late write can recreate the bucket of a collected allocation. Nomad skips those too.
        if (!bucket.values.contains("alloc")) continue;
        if (!is_uuid(id)) return Error(Code::DataLoss, "an allocation's ID is not a UUID");
        DROVER_CHECK(
            decode_alloc(id, bucket, out.allocs.emplace_back()).context(fmt::format("allocation {}", id)));
    }
    for (const auto& [id, bytes] : root.bucket("host_volumes_to_create").values)
        DROVER_CHECK(decode_host_volume(bytes, out.host_volumes.emplace_back()).context("host volume"));
    DROVER_TRY(out.meta, decode_key(root.bucket("nodemeta"), "meta"));
    return out;
}

std::map<std::string, std::string> string_map(const Record& map) {
    std::map<std::string, std::string> out;
    for (const auto& [key, value] : map.items())
        if (value.is_string()) out[key] = value.get<std::string>();
    return out;
}

bool is_file_name(std::string_view name) {
    return !name.empty() && name != "." && name != ".." && name.find('/') == name.npos &&
           name.find('\0') == name.npos;
}

}  // namespace drover::migrate
