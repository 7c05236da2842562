// SPDX-License-Identifier: Apache-2.0
// Loads the responses recorded from Nomad (tests/golden/nomad/api) as protobuf messages.
#pragma once
#include <gtest/gtest.h>

#include "base/files.h"
#include "model/json/json.h"
#include "proto/model/model.pb.h"

namespace drover::cli::testing {

inline const std::string kSamples = "tests/golden/nomad/api/";

inline std::string sample(const std::string& name) {
    auto text = read_file(kSamples + name);
    EXPECT_TRUE(text) << text.error().message();
    return text ? *text : "";
}

template <class T>
T one(const std::string& name) {
    T message;
    auto decoded = model::json::decode(sample(name), message);
    EXPECT_TRUE(decoded) << name << ": " << decoded.error().message();
    return message;
}

template <class T>
void all(const std::string& name, google::protobuf::RepeatedPtrField<T>& into) {
    auto decoded =
        model::json::decode_list(sample(name), [&]() -> google::protobuf::Message& { return *into.Add(); });
    EXPECT_TRUE(decoded) << name << ": " << decoded.error().message();
}

inline bool has_prefix(const std::string& id, const std::string& prefix) {
    return id.compare(0, prefix.size(), prefix) == 0;
}

// Filters by ID prefix, as the servers do.
template <class T>
void select(google::protobuf::RepeatedPtrField<T>& items, const std::string& prefix) {
    for (int i = items.size() - 1; i >= 0; --i)
        if (!has_prefix(items[i].id(), prefix)) items.DeleteSubrange(i, 1);
}

// Adds the resource shortages that drover reports and Nomad does not.
inline void add_shortages(google::protobuf::Map<std::string, model::AllocationMetric>& failed) {
    for (auto& [group, metric] : failed) {
        auto& shortage = *metric.add_shortages();
        if (group == "g") {
            shortage.set_what("cpu");
            shortage.set_asked(90000);
            shortage.set_free(2000);
            shortage.set_unit("MHz");
            shortage.set_nodes(1);
        } else {
            shortage.set_what("driver nosuch");
            shortage.add_found("not found");
        }
    }
}

inline model::Evaluation blocked_eval(const std::string& id, bool blocked) {
    google::protobuf::RepeatedPtrField<model::Evaluation> evals;
    all("evaluations-failed-and-blocked.json", evals);
    for (auto& eval : evals)
        if ((eval.status() == "blocked") == blocked) {
            if (!id.empty()) eval.set_id(id);
            add_shortages(*eval.mutable_failed_tg_allocs());
            return eval;
        }
    return {};
}

}  // namespace drover::cli::testing
