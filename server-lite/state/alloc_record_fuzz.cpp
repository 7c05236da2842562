// SPDX-License-Identifier: Apache-2.0
// Compares the code that scans a serialized allocation with protobuf's parser.
#include <google/protobuf/stubs/logging.h>

#include <cstdlib>

#include "model/readable.h"
#include "server-lite/state/alloc_record.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover;
    const google::protobuf::LogSilencer quiet;
    const std::string bytes(reinterpret_cast<const char*>(data), size);
    const server::AllocRecord record(bytes, nullptr, false);
    std::string rest;
    if (record.alloc.bytes_without(server::kAllocTasks, &rest).size() + rest.size() != size) std::abort();
    (void)record.alloc.deployment_status();
    const auto group = record.alloc.task_group();

    model::Allocation parsed;
    if (parsed.ParseFromString(bytes) && record.brief.readable &&
        (record.brief.id != parsed.id() || record.brief.modify_index != parsed.modify_index() ||
         group != parsed.task_group()))
        std::abort();
    // Whatever exact_bytes() serializes must be parsable. This includes the partial message that a failed
    // parse leaves behind, which may contain invalid UTF-8.
    if (const auto exact = model::exact_bytes(parsed); exact && !parsed.ParseFromString(*exact)) std::abort();
    return 0;
}
