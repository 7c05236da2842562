// SPDX-License-Identifier: Apache-2.0
#include "model/own_fields.h"

#include <map>
#include <memory>
#include <vector>

#include "proto/model/options.pb.h"

namespace drover::model {
namespace {

class OwnFieldKeeper {
 public:
    using Message = google::protobuf::Message;
    using Field = google::protobuf::FieldDescriptor;

    explicit OwnFieldKeeper(const std::set<std::string>& cleared) : cleared_(cleared) {}

    void merge(const Message& stored, Message& update) {
        const auto& reflection = *stored.GetReflection();
        std::vector<const Field*> fields, lacking;
        reflection.ListFields(stored, &fields);
        for (const Field* field : fields) {
            const bool sent = field->is_repeated() ? reflection.FieldSize(update, field) > 0
                                                   : reflection.HasField(update, field);
            if (field->options().GetExtension(not_in_nomad)) {
                if (!sent && !cleared_.contains(field->json_name())) lacking.push_back(field);
            } else if (sent && field->message_type() != nullptr && !field->is_map()) {
                if (field->is_repeated())
                    merge_blocks(stored, update, field);
                else
                    merge(reflection.GetMessage(stored, field), *reflection.MutableMessage(&update, field));
            }
        }
        if (lacking.empty()) return;
        const std::unique_ptr<Message> copy(stored.New());
        copy->CopyFrom(stored);
        reflection.SwapFields(copy.get(), &update, lacking);
        for (const Field* field : lacking) found.kept.insert(name_of(*field));
    }

    OwnFields found;

 private:
    static std::string name_of(const Field& field) {
        const std::string& written = field.options().GetExtension(hcl).name();
        return written.empty() ? field.name() : written;
    }

    void note_removed(const Message& block) {
        const auto& reflection = *block.GetReflection();
        std::vector<const Field*> fields;
        reflection.ListFields(block, &fields);
        for (const Field* field : fields) {
            if (field->options().GetExtension(not_in_nomad))
                found.removed.insert(name_of(*field));
            else if (field->message_type() != nullptr && !field->is_repeated())
                note_removed(reflection.GetMessage(block, field));
            else if (field->message_type() != nullptr && !field->is_map())
                for (int i = 0; i < reflection.FieldSize(block, field); ++i)
                    note_removed(reflection.GetRepeatedMessage(block, field, i));
        }
    }

    static std::string label_of(const Message& block) {
        for (const char* name : {"name", "region", "dest_path"})
            if (const Field* field = block.GetDescriptor()->FindFieldByName(name);
                field != nullptr && field->type() == Field::TYPE_STRING && !field->is_repeated())
                return block.GetReflection()->GetString(block, field);
        return "";
    }

    // Blocks with equal labels correspond in their order.
    void merge_blocks(const Message& stored, Message& update, const Field* field) {
        const auto& reflection = *stored.GetReflection();
        std::multimap<std::string, const Message*> unmatched;
        for (int i = 0; i < reflection.FieldSize(stored, field); ++i) {
            const Message& block = reflection.GetRepeatedMessage(stored, field, i);
            unmatched.emplace(label_of(block), &block);
        }
        bool adds_block = false;
        for (int i = 0; i < reflection.FieldSize(update, field); ++i) {
            Message& block = *reflection.MutableRepeatedMessage(&update, field, i);
            const auto [first, end] = unmatched.equal_range(label_of(block));
            adds_block |= first == end;
            if (first != end) merge(*unmatched.extract(first).mapped(), block);
        }
        if (adds_block)
            for (const auto& [label, block] : unmatched) note_removed(*block);
    }

    const std::set<std::string>& cleared_;
};

}  // namespace

OwnFields keep_own_fields(const google::protobuf::Message& stored, google::protobuf::Message& update,
                          const std::set<std::string>& cleared) {
    OwnFieldKeeper keeper(cleared);
    keeper.merge(stored, update);
    return std::move(keeper.found);
}

}  // namespace drover::model
