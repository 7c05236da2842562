// SPDX-License-Identifier: Apache-2.0
// Resolves a filter selector such as `JobSummary.Summary.web.Running` against a message type. It uses only
// the descriptor, so an unknown field is an error even for an empty list.
#pragma once
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace google::protobuf {
class Descriptor;
class Message;
}  // namespace google::protobuf

namespace drover::model::json {
struct FieldPlan;
}

namespace drover::model {

class FieldPath {
 public:
    // `names` are JSON field names and map keys. Returns InvalidArgument for an unknown field.
    static Result<FieldPath> find(const google::protobuf::Descriptor& type,
                                  const std::vector<std::string>& names);

    // The type of the value that the path selects. For an `Object`, a filter can only test whether it is set.
    enum class End { Text, Number, Bool, Keys, Object, Any };
    End end() const { return end_; }

    struct Found {
        // The selected values as text. For a map, these are its keys. For an object that is set, there is one
        // empty string.
        std::vector<std::string> texts;
        bool list = false;  // the value is a collection, possibly empty
    };
    Found read(const google::protobuf::Message& message) const;

 private:
    struct Step {
        const model::json::FieldPlan* field;
        std::optional<std::string> key;  // selected entry, if the field is a map
    };
    void read_from(const google::protobuf::Message& message, size_t step, Found& out) const;
    void enter(const google::protobuf::Message& message, size_t step, Found& out) const;

    std::vector<Step> steps_;
    std::vector<std::string> rest_;  // remaining path inside a free-form Value
    End end_ = End::Object;
};

}  // namespace drover::model
