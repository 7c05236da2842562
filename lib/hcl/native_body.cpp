// SPDX-License-Identifier: Apache-2.0
// Reading a native body against a schema, with the errors for what does not fit.
#include "hcl/native_body.h"

#include <algorithm>

#include <fmt/format.h>

#include "hcl/operations.h"

namespace drover::hcl {

std::vector<const Block*> BodyContent::blocks_of(const std::string& type) const {
    std::vector<const Block*> out;
    for (const Block& block : blocks) {
        if (block.type == type) out.push_back(&block);
    }
    return out;
}

namespace {

// How a block of this type is written: `Write task "<name>" { ... }.`
std::string block_form(const BlockSchema& schema) {
    std::string out = "Write " + schema.type;
    for (const std::string& name : schema.label_names) out += fmt::format(" \"<{}>\"", name);
    return out + " { ... }.";
}

bool labels_fit(const Block& block, const BlockSchema& schema, Diagnostics& diagnostics) {
    size_t wanted = schema.label_names.size();
    if (block.labels.size() > wanted) {
        diagnostics.error("Extraneous label for " + block.type, block_form(schema),
                          block.label_ranges[wanted], block.def_range);
        return false;
    }
    if (block.labels.size() < wanted) {
        diagnostics.error(
            fmt::format("Missing {} for {}", schema.label_names[block.labels.size()], block.type),
            block_form(schema), block.def_range.at_end(), block.def_range);
        return false;
    }
    return true;
}

// Appends `block` to `out`. If it lacks a label and contains only blocks, appends those instead, with their
// names as labels.
void add_with_nested_labels(const Block& block, const BlockSchema& schema, std::vector<Block>& out,
                            Diagnostics& diagnostics) {
    Body::Everything inside;
    if (block.labels.size() < schema.label_names.size()) inside = block.body->everything(diagnostics);
    if (inside.blocks.empty() || !inside.attributes.empty()) {
        if (labels_fit(block, schema, diagnostics)) out.push_back(block);
        return;
    }
    for (const Block& inner : inside.blocks) {
        Block labelled = block;
        labelled.body = inner.body;
        labelled.def_range = inner.def_range;
        labelled.labels.push_back(inner.type);
        labelled.label_ranges.push_back(inner.type_range);
        std::ranges::copy(inner.labels, std::back_inserter(labelled.labels));
        std::ranges::copy(inner.label_ranges, std::back_inserter(labelled.label_ranges));
        add_with_nested_labels(labelled, schema, out, diagnostics);
    }
}

}  // namespace

BodyContent NativeBody::partial_content(const BodySchema& schema, BodyPtr* remain,
                                        Diagnostics& diagnostics) const {
    BodyContent out;
    out.missing_item_range = end_range;
    auto rest = remain ? std::make_shared<NativeBody>(*this) : nullptr;
    for (const AttributeSchema& wanted : schema.attributes) {
        if (rest) rest->taken_attributes_.insert(wanted.name);
        auto found = attribute_index.find(wanted.name);
        if (found != attribute_index.end() && !taken_attributes_.count(wanted.name)) {
            out.attributes.emplace(wanted.name, attributes[found->second]);
        } else if (wanted.required) {
            diagnostics.error("Missing required argument", fmt::format("{} must be set.", quote(wanted.name)),
                              end_range);
        }
    }
    for (const BlockSchema& wanted : schema.blocks) {
        if (rest) rest->taken_blocks_.insert(wanted.type);
    }
    for (const Block& block : blocks) {
        auto wanted = std::find_if(schema.blocks.begin(), schema.blocks.end(),
                                   [&](const BlockSchema& s) { return s.type == block.type; });
        if (wanted == schema.blocks.end() || taken_blocks_.count(block.type)) continue;
        if (nested_labels)
            add_with_nested_labels(block, *wanted, out.blocks, diagnostics);
        else if (labels_fit(block, *wanted, diagnostics))
            out.blocks.push_back(block);
    }
    if (remain) *remain = std::move(rest);
    return out;
}

void NativeBody::report_unexpected(const BodySchema& schema, Diagnostics& diagnostics) const {
    std::vector<std::string> attribute_names, block_types;
    for (const AttributeSchema& wanted : schema.attributes) attribute_names.push_back(wanted.name);
    for (const BlockSchema& wanted : schema.blocks) block_types.push_back(wanted.type);
    auto among = [](const std::vector<std::string>& names, const std::string& name) {
        return std::find(names.begin(), names.end(), name) != names.end();
    };
    for (const Attribute& attribute : attributes) {
        if (taken_attributes_.count(attribute.name) || among(attribute_names, attribute.name)) continue;
        std::string hint = suggestion(attribute.name, attribute_names);
        auto block = std::find_if(schema.blocks.begin(), schema.blocks.end(),
                                  [&](const BlockSchema& s) { return s.type == attribute.name; });
        if (block != schema.blocks.end()) {
            hint = " " + block_form(*block);
        } else if (hint.empty()) {
            hint = suggestion(attribute.name, block_types);
        }
        diagnostics.error("Unsupported argument",
                          fmt::format("{} is not an argument here.{}", quote(attribute.name), hint),
                          attribute.name_range, attribute.range);
    }
    for (const Block& block : blocks) {
        if (taken_blocks_.count(block.type) || among(block_types, block.type)) continue;
        std::string hint = suggestion(block.type, block_types);
        if (among(attribute_names, block.type)) {
            hint = fmt::format(" Write {} = value.", block.type);
        } else if (hint.empty()) {
            hint = suggestion(block.type, attribute_names);
        }
        diagnostics.error("Unsupported block type",
                          fmt::format("{} is not a block here.{}", quote(block.type), hint), block.type_range,
                          block.def_range);
    }
}

BodyContent NativeBody::content(const BodySchema& schema, Diagnostics& diagnostics) const {
    BodyContent out = partial_content(schema, nullptr, diagnostics);
    report_unexpected(schema, diagnostics);
    return out;
}

std::map<std::string, Attribute> NativeBody::just_attributes(Diagnostics& diagnostics) const {
    std::map<std::string, Attribute> out;
    for (const Block& block : blocks) {
        if (taken_blocks_.count(block.type)) continue;
        diagnostics.error(fmt::format("Unexpected {} block", quote(block.type)),
                          "Only arguments (name = value) are allowed here.", block.type_range,
                          block.def_range);
    }
    for (const Attribute& attribute : attributes) {
        if (!taken_attributes_.count(attribute.name)) out.emplace(attribute.name, attribute);
    }
    return out;
}

Body::Everything NativeBody::everything(Diagnostics&) const {
    Everything out;
    for (const Attribute& attribute : attributes) {
        if (!taken_attributes_.count(attribute.name)) out.attributes.push_back(attribute);
    }
    for (const Block& block : blocks) {
        if (!taken_blocks_.count(block.type)) out.blocks.push_back(block);
    }
    return out;
}

}  // namespace drover::hcl
