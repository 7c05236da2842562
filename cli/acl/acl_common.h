// SPDX-License-Identifier: Apache-2.0
// What the verbs of access control share.
#pragma once
#include "cli/framework/support.h"
#include "proto/model/access.pb.h"

namespace drover::cli {

// "2026-11-21 08:16:39 +0000 UTC", as tokens have it.
std::string time_of(int64_t unix_ns);
int show_token(Invocation& in, const model::ACLToken& token);
// Of `path` the row that the argument names; `done` is what its user is told.
int delete_access(Invocation& in, const std::string& path, std::string_view what, const std::string& done);

template <class Message>
Result<Message> decoded(const Result<api::HttpReply>& reply) {
    if (!reply) return reply.error();
    Message message;
    if (auto status = model::json::decode(reply->body, message); !status) return std::move(status).error();
    return message;
}

}  // namespace drover::cli
