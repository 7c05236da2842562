// SPDX-License-Identifier: Apache-2.0
// Sets random fields of any protobuf message to boundary values, or to names that the test knows.
#pragma once
#include <google/protobuf/message.h>

#include <cstdint>
#include <limits>
#include <random>
#include <string>
#include <vector>

namespace drover::test_support {

class MessageMutator {
 public:
    using Message = google::protobuf::Message;
    using Field = google::protobuf::FieldDescriptor;

    MessageMutator(unsigned seed, std::vector<std::string> words) : random_(seed), words_(std::move(words)) {}

    size_t below(size_t bound) { return random_() % bound; }

    // Changes one field at any depth. Prefers messages that are already there, to get past validation.
    void mutate(Message& message, int depth = 0) {
        const auto& type = *message.GetDescriptor();
        if (type.field_count() == 0 || depth > kDepthMax) return;
        std::vector<const Field*> present;
        message.GetReflection()->ListFields(message, &present);
        std::erase_if(present, [](const Field* field) { return !field->message_type(); });
        const Field* field =
            !present.empty() && below(3) > 0 ? pick(present) : type.field(index_below(type.field_count()));
        if (below(40) == 0) return message.GetReflection()->ClearField(&message, field);
        if (!field->message_type()) return set_scalar(message, field);
        const auto& reflection = *message.GetReflection();
        if (!field->is_repeated()) return mutate(*reflection.MutableMessage(&message, field), depth + 1);
        if (const int size = reflection.FieldSize(message, field); size > 0 && below(10) > 0)
            return mutate(*reflection.MutableRepeatedMessage(&message, field, index_below(size)), depth + 1);
        Message& added = *reflection.AddMessage(&message, field);
        if (field->is_map()) set_scalar(added, added.GetDescriptor()->map_key());
        for (size_t count = below(5); count > 0; --count) mutate(added, depth + 2);
    }

 private:
    static constexpr int kDepthMax = 12;

    int index_below(int bound) { return static_cast<int>(below(static_cast<size_t>(bound))); }
    template <class T>
    T pick(const std::vector<T>& values) {
        return values[below(values.size())];
    }
    template <class T>
    T number() {
        using Limits = std::numeric_limits<T>;
        return pick<T>(
            {0, 1, 1, 2, 100, 65'536, 1'000'000'000, static_cast<T>(-1), Limits::max(), Limits::lowest()});
    }
    std::string text() {
        if (below(3) > 0) return pick(words_);
        return pick<std::string>({"", "*", "/", "..", "-1", "1-", "${", "{}", "[", "%", "a.b.c", "é",
                                  std::string(1, '\0'), std::string(30, '9'), std::string(70'000, 'a')});
    }

    void set_scalar(Message& message, const Field* field) {
        using R = google::protobuf::Reflection;
        const auto put = [&](auto set, auto add, const auto& value) {
            (message.GetReflection()->*(field->is_repeated() ? add : set))(&message, field, value);
        };
        switch (field->cpp_type()) {
            case Field::CPPTYPE_INT32:
                return put(&R::SetInt32, &R::AddInt32, number<int32_t>());
            case Field::CPPTYPE_INT64:
                return put(&R::SetInt64, &R::AddInt64, number<int64_t>());
            case Field::CPPTYPE_UINT32:
                return put(&R::SetUInt32, &R::AddUInt32, number<uint32_t>());
            case Field::CPPTYPE_UINT64:
                return put(&R::SetUInt64, &R::AddUInt64, number<uint64_t>());
            case Field::CPPTYPE_DOUBLE:
                return put(&R::SetDouble, &R::AddDouble, number<double>());
            case Field::CPPTYPE_FLOAT:
                return put(&R::SetFloat, &R::AddFloat, number<float>());
            case Field::CPPTYPE_BOOL:
                return put(&R::SetBool, &R::AddBool, below(4) > 0);
            case Field::CPPTYPE_ENUM:
                return put(&R::SetEnumValue, &R::AddEnumValue, number<int>());
            case Field::CPPTYPE_STRING:
                return put(&R::SetString, &R::AddString, text());
            case Field::CPPTYPE_MESSAGE:
                return;
        }
    }

    std::mt19937 random_;
    const std::vector<std::string> words_;
};

}  // namespace drover::test_support
