// SPDX-License-Identifier: Apache-2.0
// Free-form bodies (a task's config) as values; see decode.h.
#include "hcl/convert.h"
#include "hcl/operations.h"
#include "jobspec/decode.h"
#include "jobspec/values.h"
#include "proto/model/value.pb.h"

namespace drover::jobspec {

namespace {

void set_list_of(model::MapValue& object, model::Value& out) {
    out.mutable_list_value()->add_values()->mutable_map_value()->Swap(&object);
}

void append_to(model::Value& slot, model::Value& item) {
    if (!slot.has_list_value()) slot.mutable_list_value();
    for (auto& each : *item.mutable_list_value()->mutable_values())
        slot.mutable_list_value()->add_values()->Swap(&each);
}

void free_form_block(const hcl::Block& block, size_t label, const hcl::EvalContext& context,
                     model::MapValue& out, hcl::Diagnostics& diagnostics) {
    const std::string& name = label == 0 ? block.type : block.labels[label - 1];
    model::MapValue inside;
    if (label < block.labels.size())
        free_form_block(block, label + 1, context, inside, diagnostics);
    else
        free_form(*block.body, context, inside, diagnostics);
    model::Value item;
    set_list_of(inside, item);
    append_to((*out.mutable_fields())[name], item);
}

}  // namespace

void free_form(const hcl::Body& body, const hcl::EvalContext& context, model::MapValue& out,
               hcl::Diagnostics& diagnostics) {
    auto all = body.everything(diagnostics);
    for (const auto& attribute : all.attributes) {
        auto value = hcl::evaluate_for_copy(*attribute.expression, context, diagnostics);
        if (!value.is_wholly_known()) {
            diagnostics.error("Unsuitable value type", std::string(kUnknownValue), attribute.expression->range());
            continue;
        }
        auto& slot = (*out.mutable_fields())[attribute.name];
        const bool block = attribute.expression->looks_like_block();
        to_model(value, block ? *slot.mutable_list_value()->add_values() : slot);
    }
    for (const auto& block : all.blocks) free_form_block(block, 0, context, out, diagnostics);
}

}  // namespace drover::jobspec
