// SPDX-License-Identifier: Apache-2.0
// Shared by the commands that register or change a job.
#pragma once
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"

namespace drover::cli {

inline const Flag kPolicyOverride{"policy-override", kBool, "Override soft-mandatory admission policies."};

inline void print_warnings(Invocation& in, std::string_view warnings) {
    if (warnings.empty()) return;
    auto text = fmt::format("Job Warnings:\n{}", warnings);
    in.io.line(in.io.colour ? paint(text, "1;33") + "\n" : text + "\n");
}

}  // namespace drover::cli
