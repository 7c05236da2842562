// SPDX-License-Identifier: Apache-2.0
// Reads specification files, which are HCL without expressions or API JSON.
#pragma once
#include <string>

#include "cli/framework/support.h"

namespace drover::cli {

// Reads a file, or standard input if `path` is "-".
Result<std::string> read_input(const Invocation& in, const std::string& path, uint64_t bytes_max);

// Like read_input(), but removes a byte order mark and rejects UTF-16.
Result<std::string> read_text_input(const Invocation& in, const std::string& path, uint64_t bytes_max);

// Parses an HCL specification into `out`. `name` is the file name to use in error messages.
Status parse_spec_hcl(const std::string& text, const std::string& name, google::protobuf::Message& out);

// Reads a specification as HCL, or as JSON if -json is set.
Status read_spec_file(const Invocation& in, const std::string& path, google::protobuf::Message& out);

// Writes an example specification of a `kind` of object to the file that the first argument names, or to
// `default_path`. Fails if the file exists. Returns the exit code.
int write_example_spec(Invocation& in, std::string_view kind, const std::string& default_path,
                       std::string_view text, bool quiet = false);

}  // namespace drover::cli
