// SPDX-License-Identifier: Apache-2.0
// The functions of the rows in verbs_comfort.cpp.
#pragma once
#include "cli/framework/command.h"

namespace drover::cli {

int alloc_copy(Invocation& in);
int alloc_port_forward(Invocation& in);
int complete(const std::vector<std::string>& words, Streams& streams);
int completion_script(Invocation& in);
int fmt_files(Invocation& in);
int man_pages(Invocation& in);
int top(Invocation& in);

}  // namespace drover::cli
