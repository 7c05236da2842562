// SPDX-License-Identifier: Apache-2.0
// ProbeReport: what one probe has reported. probe/protocol.h lists the topics. Private to the suite.
#pragma once
#include <string_view>

#include "drover/types.h"
#include "plugin-sdk/testing/probe/protocol.h"

namespace drover::sdk::testing {

class ProbeReport {
 public:
    // Ignores an unfinished line and the output of other programs, and accepts a terminal's line ends.
    static ProbeReport parse(std::string_view output);

    // Returns the topic's values by subject.
    const StringMap& operator[](const std::string& topic) const;
    std::optional<std::string> value(const std::string& topic, const std::string& subject) const;
    bool has(const std::string& topic) const { return topics_.contains(topic); }
    bool is_complete() const { return has(probe::kEnd); }

 private:
    std::map<std::string, StringMap> topics_;
};

}  // namespace drover::sdk::testing
