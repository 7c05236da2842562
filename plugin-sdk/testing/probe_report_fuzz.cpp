// SPDX-License-Identifier: Apache-2.0
// A task's output may be any bytes. Other programs' lines before it do not change the report.
#include "plugin-sdk/testing/probe_report.h"

#include "plugin-sdk/testing/credentials.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::sdk::testing;
    const std::string output =
        drover::probe::kLinePrefix + std::string(reinterpret_cast<const char*>(data), size);
    const auto status = ProbeReport::parse(output)[drover::probe::kStatus];
    DROVER_ASSERT(status == ProbeReport::parse("a runtime's warning\n" + output)[drover::probe::kStatus]);
    if (const auto credentials = Credentials::parse(status)) DROVER_ASSERT(!credentials->uids.empty());
    return 0;
}
