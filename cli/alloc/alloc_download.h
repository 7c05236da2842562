// SPDX-License-Identifier: Apache-2.0
// The way out of an allocation for `alloc cp`, by the API of `alloc fs`. The names come from a task and
// another machine: below the destination no link is followed, and a name is never more than one step.
#pragma once
#include <string>

#include "cli/framework/support.h"

namespace drover::cli {

// The last part of a path; empty when that is no name ("/", ".", "..").
std::string copied_name(std::string_view path);

// A file takes its name when it is complete. What is left out is said on stderr.
Status download_from_alloc(Invocation& in, api::Client& client, const std::string& alloc_id,
                           const std::string& source, const std::string& destination);

}  // namespace drover::cli
