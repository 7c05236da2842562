// SPDX-License-Identifier: Apache-2.0
// Bytes of a message that its readers accept. C++ writes strings that are no UTF-8 without a word, and then nobody can
// parse the message: text from outside (a host's name, the last words of a plugin) must not silence a node or close a
// log.
#pragma once
#include <optional>
#include <string>

#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {

// Bytes that parse to this very message. nullopt: it has such a string, or is nested deeply.
std::optional<std::string> exact_bytes(const google::protobuf::Message& message);

// With such strings mended. InvalidArgument: nested too deeply to be read again.
Result<std::string> readable_bytes(const google::protobuf::Message& message);

}  // namespace drover::model
