// SPDX-License-Identifier: Apache-2.0
// Filter expressions of list queries, as go-bexpr reads them: `Status == "running" and "web" in Tags`,
// `Meta.k is empty`, `not (Name matches "^a")`, `ID contains "x"`. They see all of a listed thing, not only
// what the list shows, by the names that the fields have in JSON.
#pragma once
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace google::protobuf {
class Descriptor;
class Message;
}  // namespace google::protobuf

namespace drover::model {

class Filter {
 public:
    // One of the messages that tell of a listed thing. A field is looked up in the first view that has it.
    struct View {
        const google::protobuf::Descriptor* type;
        std::string_view under;  // the name that the message's fields stand below; mostly none
    };
    // InvalidArgument, with the place, for what is no expression, for a field that no view has and for a
    // value that the field cannot have. An empty text matches everything.
    //
    // A filter serves one request on one thread. Its budget is `cpu_ns_max` of that thread from this call on.
    static constexpr int64_t kCpuNsMax = 5'000'000'000;
    static Result<Filter> parse(std::string_view text, std::span<const View> views,
                                int64_t cpu_ns_max = kCpuNsMax);

    // The message of a view, never null; made only when it is asked for.
    using Messages = std::function<std::shared_ptr<const google::protobuf::Message>(size_t view)>;
    // False for every item once the budget is exhausted: check status() after the last one.
    bool matches(const Messages& item);
    const Status& status() const { return status_; }

    struct Term;

 private:
    bool evaluate(const Term& term, const Messages& item);
    bool compare(const Term& term, const google::protobuf::Message& message);
    bool search(const Term& term, const std::string& text);
    bool spend(uint64_t steps);

    std::shared_ptr<const Term> root_;
    std::vector<std::shared_ptr<const google::protobuf::Message>> messages_;  // of the current item, by view
    int64_t cpu_ns_max_ = 0, started_ns_ = 0;
    uint64_t steps_since_clock_ = 0;
    Status status_;
};

}  // namespace drover::model
