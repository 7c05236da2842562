// SPDX-License-Identifier: Apache-2.0
// Fuzzes parsing and evaluating filter expressions, which come from API clients.
#include <cstddef>
#include <cstdint>

#include "model/filter.h"
#include "proto/model/model.pb.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using drover::model::Filter;
    static const Filter::View kViews[] = {{drover::model::Job::descriptor(), ""}};
    auto filter = Filter::parse({reinterpret_cast<const char*>(data), size}, kViews);
    if (!filter) return 0;
    auto job = std::make_shared<drover::model::Job>();
    job->set_id("web");
    job->add_datacenters("dc1");
    (*job->mutable_meta())["k"] = "v";
    auto& config = *job->add_task_groups()->add_tasks()->mutable_config()->mutable_fields();
    config["a"].mutable_map_value()->mutable_fields()->insert({"b", {}});
    (void)filter->matches([&](size_t) { return job; });
    return 0;
}
