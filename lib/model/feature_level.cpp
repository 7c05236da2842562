// SPDX-License-Identifier: Apache-2.0
#include "model/feature_level.h"

#include <algorithm>
#include <vector>

#include "proto/model/options.pb.h"

namespace drover::model {

RequiredLevel required_level(const google::protobuf::Message& message) {
    RequiredLevel required;
    std::vector<const google::protobuf::Message*> pending = {&message};
    std::vector<const google::protobuf::FieldDescriptor*> fields;
    while (!pending.empty()) {
        const auto& current = *pending.back();
        pending.pop_back();
        const auto& reflection = *current.GetReflection();
        reflection.ListFields(current, &fields);
        for (const auto* field : fields) {
            const auto& needs = field->options().GetExtension(feature);
            if (needs.level() > required.server) {
                required.server = needs.level();
                required.feature = field->containing_type()->name() + "." + field->name();
            }
            if (needs.client()) required.client = std::max(required.client, needs.level());
            if (!field->message_type()) continue;
            if (!field->is_repeated()) {
                pending.push_back(&reflection.GetMessage(current, field));
                continue;
            }
            for (int i = 0; i < reflection.FieldSize(current, field); ++i)
                pending.push_back(&reflection.GetRepeatedMessage(current, field, i));
        }
    }
    return required;
}

}  // namespace drover::model
