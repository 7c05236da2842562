// SPDX-License-Identifier: Apache-2.0
// Implements field_access.h on protobuf's public reflection, which presents a map as a list of entry
// messages.
#pragma once
#include <google/protobuf/reflection.h>

#include "model/json/plan.h"

namespace drover::model::json {

// Refers to a singular field, such as a map entry's key or value. Has the methods of protobuf's MapValueRef.
struct MapValueRef {
    const google::protobuf::Message* message;
    const google::protobuf::FieldDescriptor* field;
    google::protobuf::Message* writable = nullptr;  // a mutable pointer to `message`, set only by MapWriter

    const google::protobuf::Reflection& api() const { return *message->GetReflection(); }
    bool GetBoolValue() const { return api().GetBool(*message, field); }
    void SetBoolValue(bool value) { api().SetBool(writable, field, value); }
    int32_t GetInt32Value() const { return api().GetInt32(*message, field); }
    void SetInt32Value(int32_t value) { api().SetInt32(writable, field, value); }
    int64_t GetInt64Value() const { return api().GetInt64(*message, field); }
    void SetInt64Value(int64_t value) { api().SetInt64(writable, field, value); }
    uint32_t GetUInt32Value() const { return api().GetUInt32(*message, field); }
    void SetUInt32Value(uint32_t value) { api().SetUInt32(writable, field, value); }
    uint64_t GetUInt64Value() const { return api().GetUInt64(*message, field); }
    void SetUInt64Value(uint64_t value) { api().SetUInt64(writable, field, value); }
    double GetDoubleValue() const { return api().GetDouble(*message, field); }
    void SetDoubleValue(double value) { api().SetDouble(writable, field, value); }
    std::string GetStringValue() const { return api().GetString(*message, field); }
    void SetStringValue(std::string value) { api().SetString(writable, field, std::move(value)); }
    const google::protobuf::Message& GetMessageValue() const { return api().GetMessage(*message, field); }
    google::protobuf::Message* MutableMessageValue() { return api().MutableMessage(writable, field); }
};

struct MapAccess {
    using Message = google::protobuf::Message;
    using Field = google::protobuf::FieldDescriptor;
    struct Iterator {
        const Message* message;
        const Field* field;
        int index;

        const Message& entry() const {
            return message->GetReflection()->GetRepeatedMessage(*message, field, index);
        }
        MapValueRef GetKey() const { return {&entry(), field->message_type()->map_key()}; }
        MapValueRef GetValueRef() const { return {&entry(), field->message_type()->map_value()}; }
        void operator++() { ++index; }
        bool operator==(const Iterator&) const = default;
    };
    static int size(const Message& in, const Field* field) {
        return in.GetReflection()->FieldSize(in, field);
    }
    static Iterator begin(const Message& in, const Field* field) { return {&in, field, 0}; }
    static Iterator end(const Message& in, const Field* field) { return {&in, field, size(in, field)}; }
};

// Fills a map field, which must be empty at the start.
class MapWriter {
 public:
    MapWriter(google::protobuf::Message& message, const FieldPlan& plan) : message_(message), plan_(plan) {}
    // Returns the value for a key, inserting it if needed.
    MapValueRef operator[](const std::string& name) {
        auto*& entry = entries_[name];
        if (!entry) entry = plan_.reflection->AddMessage(&message_, plan_.field);
        entry->GetReflection()->SetString(entry, entry->GetDescriptor()->map_key(), name);
        return {entry, entry->GetDescriptor()->map_value(), entry};
    }

 private:
    google::protobuf::Message& message_;
    const FieldPlan& plan_;
    // The entries added so far, by key. Reflection treats the map as a list and would accept duplicate keys.
    std::unordered_map<std::string, google::protobuf::Message*> entries_;
};

inline void locate_field(FieldPlan&) {}

template <class T>
T read_scalar(const google::protobuf::Message& message, const FieldPlan& plan) {
    if constexpr (std::is_same_v<T, bool>) return plan.reflection->GetBool(message, plan.field);
    if constexpr (std::is_same_v<T, int32_t>) return plan.reflection->GetInt32(message, plan.field);
    if constexpr (std::is_same_v<T, int64_t>) return plan.reflection->GetInt64(message, plan.field);
    if constexpr (std::is_same_v<T, uint32_t>) return plan.reflection->GetUInt32(message, plan.field);
    if constexpr (std::is_same_v<T, uint64_t>) return plan.reflection->GetUInt64(message, plan.field);
    if constexpr (std::is_same_v<T, double>) return plan.reflection->GetDouble(message, plan.field);
}
template <class T>
auto read_list(const google::protobuf::Message& message, const FieldPlan& plan) {
    return plan.reflection->GetRepeatedFieldRef<T>(message, plan.field);
}
template <class T>
auto read_items(const google::protobuf::Message& message, const FieldPlan& plan) {
    return read_list<T>(message, plan);
}
inline const google::protobuf::Message* read_message(const google::protobuf::Message& message,
                                                     const FieldPlan& plan) {
    if (!plan.reflection->HasField(message, plan.field)) return nullptr;
    return &plan.reflection->GetMessage(message, plan.field);
}
inline std::string read_string(const google::protobuf::Message& message, const FieldPlan& plan) {
    return plan.reflection->GetString(message, plan.field);
}
inline int list_size(const google::protobuf::Message& message, const FieldPlan& plan) {
    return plan.reflection->FieldSize(message, plan.field);
}

}  // namespace drover::model::json
