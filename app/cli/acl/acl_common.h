// SPDX-License-Identifier: Apache-2.0
// Helpers shared by the ACL commands.
#pragma once
#include "cli/framework/support.h"
#include "proto/model/access.pb.h"

namespace drover::cli {

// Formats a timestamp, or returns "<none>" for 0.
std::string acl_time_text(int64_t unix_ns);
int show_token(Invocation& in, const model::ACLToken& token);
// Deletes the object that the first argument names under the API `path`. Prints `done` on success.
int delete_acl_object(Invocation& in, const std::string& path, std::string_view what,
                      const std::string& done);

template <class Message>
Result<Message> decoded(const Result<api::HttpReply>& reply) {
    if (!reply) return reply.error();
    Message message;
    if (auto status = model::json::decode(reply->body, message); !status) return std::move(status).error();
    return message;
}

}  // namespace drover::cli
