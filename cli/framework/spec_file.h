// SPDX-License-Identifier: Apache-2.0
// Specifications that verbs take as files: HCL without expressions, or what the HTTP API takes as JSON.
#pragma once
#include <string>

#include "cli/framework/support.h"

namespace drover::cli {

// A file, or with "-" the standard input.
Result<std::string> read_input(const Invocation& in, const std::string& path, uint64_t bytes_max);

// `name` is for errors.
Status parse_spec_hcl(const std::string& text, const std::string& name, google::protobuf::Message& out);

// Reads the file of a verb with -json.
Status read_spec_file(const Invocation& in, const std::string& path, google::protobuf::Message& out);

}  // namespace drover::cli
