// SPDX-License-Identifier: Apache-2.0
// Implements field_access.h on protobuf's internals: fields are read directly at their offsets.
#pragma once
#include <google/protobuf/map_field.h>

#include "model/json/plan.h"

namespace google::protobuf::expr {

// protobuf's Reflection declares a class of this name as a friend, so defining it gives access to maps and
// field offsets. The public API is slower: it reads a map by caching a copy of it as a repeated field, and
// recomputes a field's offset on each read.
class CelMapReflectionFriend {
 public:
    static MapIterator begin(const Message& message, const FieldDescriptor* field) {
        // The const_cast is safe, because MapBegin() does not modify the message.
        return message.GetReflection()->MapBegin(const_cast<Message*>(&message), field);
    }
    static MapIterator end(const Message& message, const FieldDescriptor* field) {
        return message.GetReflection()->MapEnd(const_cast<Message*>(&message), field);
    }
    static int size(const Message& message, const FieldDescriptor* field) {
        return message.GetReflection()->MapSize(message, field);
    }
    static uint32_t offset(const Reflection* reflection, const FieldDescriptor* field) {
        return reflection->schema_.GetFieldOffset(field);
    }
    static bool has_bit(const Reflection* reflection, const FieldDescriptor* field) {
        return reflection->schema_.HasBitIndex(field) != static_cast<uint32_t>(-1);
    }
    static void insert(Message* message, const FieldDescriptor* field, const MapKey& key,
                       MapValueRef* value) {
        message->GetReflection()->InsertOrLookupMapValue(message, field, key, value);
    }
};

}  // namespace google::protobuf::expr

namespace drover::model::json {
using MapAccess = google::protobuf::expr::CelMapReflectionFriend;
using google::protobuf::MapValueRef;

class MapWriter {
 public:
    MapWriter(google::protobuf::Message& message, const FieldPlan& plan) : message_(message), plan_(plan) {}
    // Returns the value for a key, inserting it if needed.
    MapValueRef operator[](const std::string& name) {
        google::protobuf::MapKey key;
        key.SetStringValue(name);
        MapValueRef value;
        MapAccess::insert(&message_, plan_.field, key, &value);
        return value;
    }

 private:
    google::protobuf::Message& message_;
    const FieldPlan& plan_;
};

inline void locate_field(FieldPlan& plan) {
    plan.offset = MapAccess::offset(plan.reflection, plan.field);
    plan.has_bit = MapAccess::has_bit(plan.reflection, plan.field);
}

template <class T>
const T& read_scalar(const google::protobuf::Message& message, const FieldPlan& plan) {
    return *reinterpret_cast<const T*>(reinterpret_cast<const char*>(&message) + plan.offset);
}
template <class T>
const google::protobuf::RepeatedField<T>& read_list(const google::protobuf::Message& message,
                                                    const FieldPlan& plan) {
    return read_scalar<google::protobuf::RepeatedField<T>>(message, plan);
}
template <class T>
const google::protobuf::RepeatedPtrField<T>& read_items(const google::protobuf::Message& message,
                                                        const FieldPlan& plan) {
    return read_scalar<google::protobuf::RepeatedPtrField<T>>(message, plan);
}
// Returns null if the field is not set.
inline const google::protobuf::Message* read_message(const google::protobuf::Message& message,
                                                     const FieldPlan& plan) {
    if (plan.has_bit && !plan.reflection->HasField(message, plan.field)) return nullptr;
    return read_scalar<const google::protobuf::Message*>(message, plan);
}
inline const std::string& read_string(const google::protobuf::Message& message, const FieldPlan& plan) {
    return read_scalar<google::protobuf::internal::ArenaStringPtr>(message, plan).Get();
}

inline int list_size(const google::protobuf::Message& message, const FieldPlan& plan) {
    switch (plan.shape) {
        case Shape::Bool:
            return read_list<bool>(message, plan).size();
        case Shape::Int32:
        case Shape::UInt32:
            return read_list<uint32_t>(message, plan).size();
        case Shape::Int64:
        case Shape::UInt64:
            return read_list<uint64_t>(message, plan).size();
        case Shape::Double:
            return read_list<double>(message, plan).size();
        default:
            return read_items<std::string>(message, plan).size();
    }
}

}  // namespace drover::model::json
