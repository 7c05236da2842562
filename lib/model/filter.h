// SPDX-License-Identifier: Apache-2.0
// Filter expressions for list queries, in go-bexpr syntax: `Status == "running" and "web" in Tags`, `Meta.k
// is empty`, `not (Name matches "^a")`. Selectors use JSON field names, and can refer to the full object as
// well as its list stub.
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
    // One representation of a listed item, such as the full object or its list stub. A field name in a filter
    // expression refers to the first view that has such a field.
    struct View {
        const google::protobuf::Descriptor* type;
        std::string_view under;  // if not empty, filters refer to this view's fields as `<under>.Field`
    };
    // parse() returns InvalidArgument for a syntax error, an unknown field or a value of the wrong type. An
    // empty expression matches everything. Use the filter for one request and on one thread only. It fails
    // once that thread has used `cpu_ns_max` of CPU time since parse().
    static constexpr int64_t kCpuNsMax = 5'000'000'000;
    static Result<Filter> parse(std::string_view text, std::span<const View> views,
                                int64_t cpu_ns_max = kCpuNsMax);

    // A callback that builds the protobuf message for the item being tested, given the index of a `View`. It
    // must not return null.
    using Messages = std::function<std::shared_ptr<const google::protobuf::Message>(size_t view)>;
    // Returns true if the item matches the filter. Once the filter has exceeded its resource limits, no item
    // matches, so check status() after the last item.
    bool matches(const Messages& item);
    const Status& status() const { return status_; }

    struct Term;

 private:
    bool evaluate(const Term& term, const Messages& item);
    bool compare(const Term& term, const google::protobuf::Message& message);
    bool search(const Term& term, const std::string& text);
    bool spend(uint64_t steps);

    std::shared_ptr<const Term> root_;
    // cached views of the current item
    std::vector<std::shared_ptr<const google::protobuf::Message>> messages_;
    int64_t cpu_ns_max_ = 0, started_ns_ = 0;
    uint64_t steps_since_clock_ = 0;
    Status status_;
};

}  // namespace drover::model
