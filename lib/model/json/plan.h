// SPDX-License-Identifier: Apache-2.0
// What the codec needs to know of a message type, worked out once from its descriptor and options and kept
// for the life of the process. Only for model/json and migrate/codec.
#pragma once
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

namespace drover::model::json {

struct Plan;

enum class Shape { Bool, Int32, Int64, UInt32, UInt64, Double, String, Bytes, Message };

struct FieldPlan {
    const google::protobuf::FieldDescriptor* field = nullptr;
    const google::protobuf::Reflection* reflection = nullptr;  // of the message the field is in
    // Of the plan's message: where the one that has the field is embedded.
    const google::protobuf::FieldDescriptor* inside = nullptr;
    uint32_t offset = 0;   // of its place in that message
    bool has_bit = false;  // tells whether it is set; else a message is set when its place holds one
    std::string name;                                          // "TaskGroups"
    std::string key;                                           // `,"TaskGroups":`
    Shape shape = Shape::String;                               // of one element; of the value for maps
    int kind = 0;                                              // model::JsonKind
    bool repeated = false;
    bool map = false;
    bool optional = false;  // a scalar that knows whether it is set
    bool nullable = false;  // null when unset, also in the server's view
    bool in_server = true;
    bool in_api = true;
    bool omit_server = false;
    bool omit_api = false;
    bool empty_list = false;
    const Plan* sub = nullptr;  // of the message, or of the map's message values

    // The message that the field is in, of one of the plan's type.
    const google::protobuf::Message& home(const google::protobuf::Message& message) const {
        return inside ? message.GetReflection()->GetMessage(message, inside) : message;
    }
    google::protobuf::Message& home(google::protobuf::Message& message) const {
        return inside ? *message.GetReflection()->MutableMessage(&message, inside) : message;
    }
};

struct Plan {
    enum class Inline { No, OnlyField, Value };
    const google::protobuf::Descriptor* type = nullptr;
    Inline inlined = Inline::No;
    bool null_when_empty = false;
    size_t bytes = 0;                        // of memory that an empty one takes
    std::vector<FieldPlan> fields;           // sorted by name
    std::vector<const FieldPlan*> declared;  // the same in the order of the .proto file
    std::unordered_map<std::string, const FieldPlan*> by_lower_name;

    const FieldPlan* find(
        std::string_view name) const;  // exact, then without regard to case; null when unknown
};

// Thread-safe; the result lives for ever.
const Plan& plan_of(const google::protobuf::Descriptor* type);

}  // namespace drover::model::json
