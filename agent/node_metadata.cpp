// SPDX-License-Identifier: Apache-2.0
#include "agent/node_metadata.h"

#include <algorithm>

#include "agent/common/default_meta.h"
#include "base/files.h"
#include "base/strings.h"
#include "model/json/json.h"

namespace drover::agent {
namespace {

constexpr size_t kDynamicMetaBytesMax = 256 << 10;  // as JSON

// Returns true if jobs can refer to the key as ${meta.KEY}.
bool is_meta_key(const std::string& key) {
    const auto begins = [](unsigned char c) { return std::isalpha(c) || c == '_' || c >= 0x80; };
    const auto continues = [&](unsigned char c) { return begins(c) || std::isdigit(c) || c == '-'; };
    return !key.empty() && std::ranges::all_of(split(key, '.'), [&](const auto& part) {
        return !part.empty() && begins(static_cast<unsigned char>(part[0])) &&
               std::ranges::all_of(part, continues);
    });
}

Status check_meta(const google::protobuf::Map<std::string, model::Value>& meta) {
    for (const auto& [key, value] : meta) {
        if (value.has_null_value()) continue;
        if (!is_meta_key(key))
            return make_error(
                Code::InvalidArgument,
                "invalid metadata key {:?}: expected identifiers separated by dots, such as rack.row_1", key);
        if (!value.has_string_value())
            return make_error(Code::InvalidArgument, "metadata key {:?} is {:.80}, expected a string or null",
                              key, model::json::encode_value(value));
    }
    return {};
}

Result<model::MapValue> read_meta_file(const std::string& path) {
    DROVER_TRY(const auto text, read_file(path, kDynamicMetaBytesMax));
    DROVER_TRY(const auto value, model::json::parse_value(text));
    if (!value.has_map_value()) return make_error(Code::InvalidArgument, "expected a JSON object");
    DROVER_CHECK(check_meta(value.map_value().fields()));
    return value.map_value();
}

}  // namespace

NodeMetadata::NodeMetadata(const std::string& state_dir, std::function<void()> changed)
    : path_(state_dir + "/node_meta.json"), changed_(std::move(changed)) {}

Status NodeMetadata::load() {
    auto stored = read_meta_file(path_);
    if (!stored && stored.error().code() == Code::NotFound) return {};
    if (!stored)
        return make_error(stored.error().code(),
                          "{}: {}; repair the file, or remove it to start without dynamic metadata", path_,
                          stored.error().message());
    const std::lock_guard lock(mutex_);
    dynamic_ = std::move(*stored);
    return {};
}

void NodeMetadata::set_static(const model::Node& node) {
    const std::lock_guard lock(mutex_);
    static_ = default_node_meta();
    for (const auto& [key, value] : node.meta()) static_[key] = value;
}

Status NodeMetadata::update(const model::NodeMetaRequest& request) {
    if (request.meta().empty())
        return make_error(Code::InvalidArgument, "Meta is empty, expected at least one key to set or unset");
    DROVER_CHECK(check_meta(request.meta()));
    const std::lock_guard updating(update_mutex_);
    const auto before = read();
    model::MapValue next;
    auto& keys = *next.mutable_fields() = before.dynamic_meta();
    for (const auto& [key, value] : request.meta()) {
        if (value.has_null_value() && !before.static_meta().contains(key))
            keys.erase(key);
        else
            keys[key] = value;
    }
    const auto text = model::json::encode_value(next);
    if (text.size() > kDynamicMetaBytesMax)
        return make_error(Code::InvalidArgument,
                          "dynamic metadata would have {} bytes, expected at most {}: unset some keys",
                          text.size(), kDynamicMetaBytesMax);
    DROVER_CHECK(write_file_durable(path_, text));
    {
        const std::lock_guard lock(mutex_);
        dynamic_ = std::move(next);
    }
    changed_();
    return {};
}

model::NodeMetaResponse NodeMetadata::read() const {
    model::NodeMetaResponse out;
    const std::lock_guard lock(mutex_);
    out.mutable_static_meta()->insert(static_.begin(), static_.end());
    *out.mutable_dynamic_meta() = dynamic_.fields();
    auto& meta = *out.mutable_meta() = out.static_meta();
    for (const auto& [key, value] : dynamic_.fields()) {
        if (value.has_null_value())
            meta.erase(key);
        else
            meta[key] = value.string_value();
    }
    return out;
}

void NodeMetadata::apply(model::Node& node) const {
    *node.mutable_meta() = read().meta();
}

}  // namespace drover::agent
