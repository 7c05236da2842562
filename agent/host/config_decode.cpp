// SPDX-License-Identifier: Apache-2.0
// The error summaries match those that Nomad reports.
#include "agent/host/config_decode.h"

#include <algorithm>
#include <set>
#include <utility>

#include "agent/host/limits.h"
#include "base/strings.h"
#include "hcl/convert.h"
#include "hcl/limits.h"
#include "hcl/operations.h"
#include "proto/model/value.pb.h"

namespace drover::agent {
namespace {

using Node = ConfigNode;
using Kind = ConfigNode::Kind;

constexpr const char* kComment = "//";  // the comment key of HCL's JSON syntax

// Collects the attribute and block names that the schema allows at this level.
void collect_names(const Node& node, std::set<std::string>* out) {
    for (const auto& [key, child] : node.attributes) collect_names(child, out);
    if (node.kind == Kind::Array || node.kind == Kind::Default)
        for (const auto& child : node.children) collect_names(child, out);
    if (!node.name.empty()) out->insert(node.name);
}

std::map<std::string, const model::Value*> sorted(const model::MapValue& fields) {
    std::map<std::string, const model::Value*> out;
    for (const auto& [key, value] : fields.fields()) out.emplace(key, &value);
    return out;
}

constexpr const char* kNoBlocks = "Incorrect JSON value type";
std::string no_blocks(const Node& node) {
    return fmt::format("{} is a block: write a JSON object, or an array of objects.", hcl::quote(node.name));
}

// Sorts the values and removes duplicates. Values of mixed types (possible with `any`) keep their order.
void make_set(hcl::Value::Sequence* values) {
    const bool one_type = std::all_of(values->begin(), values->end(), [&](const hcl::Value& v) {
        return v.type() == values->front().type();
    });
    if (one_type) {
        std::sort(values->begin(), values->end(),
                  [](const hcl::Value& a, const hcl::Value& b) { return hcl::Value::compare(a, b) < 0; });
    }
    hcl::Value::Sequence unique;
    for (auto& value : *values) {
        if (std::find(unique.begin(), unique.end(), value) == unique.end())
            unique.push_back(std::move(value));
    }
    *values = std::move(unique);
}

}  // namespace

// Appends a key or index to the path in error messages, for the lifetime of this object.
struct ConfigDecoder::PathScope {
    PathScope(ConfigDecoder& d, const std::string& key) : decoder(d), length(d.path_.size()) {
        decoder.path_ += (length == 0 ? "" : ".") + key;
    }
    PathScope(ConfigDecoder& d, size_t index) : decoder(d), length(d.path_.size()) {
        decoder.path_ += fmt::format("[{}]", index);
    }
    ~PathScope() { decoder.path_.resize(length); }
    PathScope(const PathScope&) = delete;
    PathScope& operator=(const PathScope&) = delete;
    ConfigDecoder& decoder;
    const size_t length;
};

hcl::Value ConfigDecoder::body(const Node& node, const model::MapValue& fields) {
    std::set<std::string> known;
    collect_names(node, &known);
    for (const auto& [key, value] : sorted(fields)) {
        if (key == kComment || known.contains(key)) continue;
        const PathScope scope(*this, key);
        error("Invalid label", fmt::format("{} is neither an argument nor a block here.{}", hcl::quote(key),
                                           hcl::suggestion(key, {known.begin(), known.end()})));
    }
    return value(node, fields);
}

hcl::Value ConfigDecoder::value(const Node& node, const model::MapValue& fields) {
    switch (node.kind) {
        case Kind::Object: {
            hcl::Value::Mapping out;
            for (const auto& [key, child] : node.attributes) out.emplace(key, value(child, fields));
            return hcl::Value::object(std::move(out));
        }
        case Kind::Array: {
            hcl::Value::Sequence out;
            for (const auto& child : node.children) out.push_back(value(child, fields));
            return hcl::Value::tuple(std::move(out));
        }
        case Kind::Default: {
            auto primary = value(node.children[0], fields);
            return primary.is_null() ? value(node.children[1], fields) : primary;
        }
        case Kind::Literal:
            return node.literal;
        case Kind::Attr:
            return attribute(node, fields);
        case Kind::Block:
        case Kind::BlockAttrs:
            return single_block(node, fields);
        case Kind::BlockList:
        case Kind::BlockSet:
            return block_list(node, fields);
        case Kind::BlockMap:
            return block_map(node, fields);
    }
    return hcl::Value::null();
}

hcl::Value ConfigDecoder::attribute(const Node& node, const model::MapValue& fields) {
    const auto found = fields.fields().find(node.name);
    if (found != fields.fields().end()) return converted(node.name, found->second, node.type);
    if (node.required)
        error("Missing required argument", fmt::format("{} must be set.", hcl::quote(node.name)));
    return hcl::Value::null(node.type);
}

hcl::Value ConfigDecoder::single_block(const Node& node, const model::MapValue& fields) {
    const auto found = blocks(node, fields);
    if (found.empty()) {
        if (node.required)
            error(fmt::format("Missing {} block", node.name), fmt::format("Add {} {{ ... }}.", node.name));
        return hcl::Value::null();
    }
    if (found.size() > 1) {
        error_at(found[1].path, fmt::format("Duplicate {} block", node.name), "Only one is allowed.");
        return hcl::Value::null();
    }
    return block_body(node, found[0]);
}

hcl::Value ConfigDecoder::block_list(const Node& node, const model::MapValue& fields) {
    const auto found = blocks(node, fields);
    if (found.size() < node.min_items) {
        error_at(found.empty() ? path_ : found.back().path, fmt::format("Insufficient {} blocks", node.name),
                 fmt::format("At least {} \"{}\" blocks are required.", node.min_items, node.name));
    }
    if (node.max_items != 0 && found.size() > node.max_items) {
        error_at(found[node.max_items].path, fmt::format("Too many {} blocks", node.name),
                 fmt::format("No more than {} \"{}\" blocks are allowed", node.max_items, node.name));
    }
    hcl::Value::Sequence out;
    for (const auto& block : found) out.push_back(block_body(node, block));
    if (node.kind == Kind::BlockSet) make_set(&out);
    return hcl::Value::tuple(std::move(out));
}

hcl::Value ConfigDecoder::block_map(const Node& node, const model::MapValue& fields) {
    struct Tree {
        std::map<std::string, Tree> below;
        std::optional<hcl::Value> value;
        hcl::Value finish(size_t levels) const {
            if (levels == 0) return value.value_or(hcl::Value::null());
            hcl::Value::Mapping out;
            for (const auto& [label, child] : below) out.emplace(label, child.finish(levels - 1));
            return hcl::Value::object(std::move(out));
        }
    };
    Tree root;
    for (const auto& block : blocks(node, fields)) {
        Tree* at = &root;
        for (const auto& label : block.labels) at = &at->below[label];
        if (at->value)
            error_at(block.path, fmt::format("Duplicate {} block", node.name),
                     fmt::format("{} \"{}\" is already defined.", node.name, block.labels.back()));
        else
            at->value = block_body(node, block);
    }
    return root.finish(node.labels.size());
}

// Decodes a block's body.
hcl::Value ConfigDecoder::block_body(const Node& node, const Block& block) {
    const std::string outside = std::exchange(path_, block.path);
    hcl::Value out;
    if (node.kind != Kind::BlockAttrs) {
        out = body(node.children[0], *block.fields);
    } else {
        hcl::Value::Mapping all;
        for (const auto& [key, from] : sorted(*block.fields))
            if (key != kComment) all.emplace(key, converted(key, *from, node.type));
        out = hcl::Value::object(std::move(all));
    }
    path_ = outside;
    return out;
}

std::vector<ConfigDecoder::Block> ConfigDecoder::blocks(const Node& node, const model::MapValue& fields) {
    std::vector<Block> out;
    std::vector<std::string> labels;
    const auto found = fields.fields().find(node.name);
    if (found == fields.fields().end()) return out;
    const PathScope scope(*this, node.name);
    add_blocks(node, found->second, labels, &out);
    return out;
}

void ConfigDecoder::add_blocks(const Node& node, const model::Value& from, std::vector<std::string>& labels,
                               std::vector<Block>* out) {
    if (from.has_null_value() || from.kind_case() == model::Value::KIND_NOT_SET) return;
    if (from.has_list_value()) {
        for (int i = 0; i < from.list_value().values_size(); ++i) {
            const PathScope element(*this, static_cast<size_t>(i));
            const auto& value = from.list_value().values(i);
            if (value.has_list_value())  // nested lists are not valid blocks
                error(kNoBlocks, no_blocks(node));
            else
                add_blocks(node, value, labels, out);
        }
        return;
    }
    if (!from.has_map_value()) return error(kNoBlocks, no_blocks(node));
    const auto fields = sorted(from.map_value());
    if (labels.size() == node.labels.size()) return out->push_back({labels, &from.map_value(), path_});
    if (fields.empty()) {
        error("Missing block label",
              fmt::format("Each {} block needs a label for its {}.", node.name, node.labels[labels.size()]));
    }
    for (const auto& [label, value] : fields) {
        if (label == kComment) continue;
        const PathScope scope(*this, label);
        labels.push_back(label);
        add_blocks(node, *value, labels, out);
        labels.pop_back();
    }
}

hcl::Value ConfigDecoder::converted(const std::string& name, const model::Value& from,
                                    const hcl::Type& type) {
    const PathScope attribute(*this, name);
    const size_t before = errors_.size();
    const hcl::Value value = evaluated(from);
    if (errors_.size() != before || !value.is_wholly_known()) return hcl::Value::null();
    if (value.depth() > kTaskConfigDepthMax) {
        error("Nested too deeply", fmt::format("At most {} levels are allowed.", kTaskConfigDepthMax));
        return hcl::Value::null();
    }
    auto wanted = hcl::convert(value, type);
    if (wanted) return std::move(*wanted);
    error("Incorrect attribute value type",
          fmt::format("Invalid value for {}: {}.", hcl::quote(name), wanted.error().message()));
    return hcl::Value::null();
}

hcl::Value ConfigDecoder::evaluated(const model::Value& from) {
    switch (from.kind_case()) {
        case model::Value::kBoolValue:
            return hcl::Value::boolean(from.bool_value());
        case model::Value::kIntValue:
            return hcl::Value::number(from.int_value());
        case model::Value::kDoubleValue:
            return number(hcl::Number::from_double(from.double_value()),
                          fmt::format("{}", from.double_value()));
        case model::Value::kNumberText:
            return number(hcl::Number::parse(from.number_text()), from.number_text());
        case model::Value::kStringValue:
            return text(from.string_value());
        case model::Value::kListValue: {
            hcl::Value::Sequence out;
            for (const auto& element : from.list_value().values()) {
                const PathScope at(*this, out.size());
                out.push_back(evaluated(element));
            }
            return hcl::Value::tuple(std::move(out));
        }
        case model::Value::kMapValue: {
            hcl::Value::Mapping out;
            for (const auto& [key, element] : sorted(from.map_value())) {
                const PathScope at(*this, key);
                const auto name = hcl::convert(text(key), hcl::Type::string());
                if (!name || !name->has_value())
                    error("Invalid object key expression", "A key must be a string.");
                else if (!out.emplace(name->as_string(), evaluated(*element)).second)
                    error("Duplicate object attribute",
                          fmt::format("{} is set twice.", hcl::quote(name->as_string())));
            }
            return hcl::Value::object(std::move(out));
        }
        case model::Value::kNullValue:
        case model::Value::KIND_NOT_SET:
            break;
    }
    return hcl::Value::null();
}

hcl::Value ConfigDecoder::text(const std::string& written) {
    hcl::Diagnostics diagnostics;
    hcl::Value value = templates_.evaluate(written, diagnostics);
    for (const auto& each : diagnostics) error(each.summary, each.detail);
    return value;
}

hcl::Value ConfigDecoder::number(const std::optional<hcl::Number>& read, const std::string& written) {
    if (read) return hcl::Value(*read);
    error("Invalid number", fmt::format("{} is not a valid number.", hcl::quote(written)));
    return hcl::Value::null();
}

// Records an error about the config value at `path`. The message starts with the source location of that
// value, or of the nearest enclosing value that has one. If there is no such location, it starts with
// "config.<path>" instead.
void ConfigDecoder::error_at(const std::string& path, std::string_view summary, std::string_view detail) {
    if (errors_.size() >= hcl::kDiagnosticsMax) return;
    std::string place = path.empty() ? "config" : "config." + path;
    for (std::string part = path; places_ != nullptr;) {
        if (const auto known = places_->find(part); known != places_->end()) {
            place = known->second;
            break;
        }
        if (part.empty()) break;
        const size_t cut = part.find_last_of(".[");
        part.resize(cut == std::string::npos ? 0 : cut);
    }
    errors_.push_back(fmt::format("{}: {}; {}", place, summary, detail));
}

Status ConfigDecoder::status() const {
    if (errors_.empty()) return {};
    return Error(Code::InvalidArgument, join(errors_, "\n"));
}

}  // namespace drover::agent
