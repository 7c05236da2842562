// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/common.h"

#include <cctype>

namespace drover::server {

cmd::Command command_for(const cluster::WriteOptions& write) {
    cmd::Command command;
    command.set_request_id(write.request_id());
    return command;
}

cluster::WriteMeta written_meta(uint64_t index) {
    cluster::WriteMeta meta;
    meta.set_index(index);
    return meta;
}

raft::Consensus::Done reply_with_index(Reply<cluster::WriteMeta> done) {
    return [done = std::move(done)](const Result<uint64_t>& index) {
        if (!index) return done(index.error());
        done(written_meta(*index));
    };
}

std::string eval_created_at(uint64_t index, const State& state, const std::string& ns,
                            const std::string& job_id) {
    for (const auto& eval : state.job_evals(ns, job_id))
        if (eval->create_index() == index) return eval->id();
    return {};
}

Status check_name(std::string_view what, const std::string& name) {
    constexpr size_t kNameMax = 128;
    const auto fits = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) || c == '-'; };
    if (!name.empty() && name.size() <= kNameMax && std::all_of(name.begin(), name.end(), fits)) return {};
    return make_error(Code::InvalidArgument, "{} name \"{}\": expected 1 to {} letters, digits and dashes",
                      what, name, kNameMax);
}

Status check_description(const std::string& description) {
    constexpr size_t kDescriptionMax = 256;
    if (description.size() <= kDescriptionMax) return {};
    return make_error(Code::InvalidArgument, "the description has {} bytes, expected at most {}",
                      description.size(), kDescriptionMax);
}

Status check_id_prefix(const cluster::QueryOptions& query, std::string_view what) {
    for (const char c : query.prefix())
        if (c != '-' && !std::isxdigit(static_cast<unsigned char>(c)))
            return make_error(
                Code::Internal,
                "{} lookup failed: index error: Invalid UUID: encoding/hex: invalid byte: U+{:04X} {:?}",
                what, static_cast<unsigned char>(c), c);
    return {};
}

Status check_secret(const model::Node& node, const std::string& secret) {
    // Compare in constant time.
    const auto& known = node.secret_id();
    unsigned char different = known.size() != secret.size();
    for (size_t i = 0; i < known.size() && i < secret.size(); ++i)
        different = static_cast<unsigned char>(different | (known[i] ^ secret[i]));
    if (different) return make_error(Code::PermissionDenied, "node secret ID does not match");
    return {};
}

Result<NodePtr> authenticate_node(const State& state, const std::string& id, const std::string& secret) {
    auto node = state.node(id);
    if (!node) return make_error(Code::NotFound, "node not found");
    DROVER_CHECK(check_secret(*node, secret));
    return node;
}

}  // namespace drover::server
