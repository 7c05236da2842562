// SPDX-License-Identifier: Apache-2.0
// Finds the job, run, allocation, evaluation or node that a command's argument names. The functions that
// return an optional print their errors.
//
// An exact ID always wins, and then a run's number or a unique prefix. Last, a run's name means the caller's
// latest run of that name. A command that destroys work accepts the name only if it can mean one run.
#pragma once
#include <optional>
#include <string>

#include "cli/framework/support.h"
#include "proto/model/run.pb.h"

namespace drover::cli {

struct JobName {
    std::string id;
    std::string namespace_name;
    bool exact = false;
    int64_t waiting_children = 0;
};

// `lead` begins the message of a failed query: "Error querying job".
std::optional<JobName> resolve_job(Invocation& in, api::Client& client, const std::string& text,
                                   std::string_view lead);
// Also finds a run whose job was garbage-collected. The result has no indexes. Fails with AlreadyExists if
// the text is ambiguous.
Result<model::Run> find_run(const Invocation& in, api::Client& client, const std::string& text);

// These return the full ID. resolve_node() also accepts a unique node name.
std::optional<std::string> resolve_alloc(Invocation& in, api::Client& client, const std::string& text);
std::optional<std::string> resolve_eval(Invocation& in, api::Client& client, const std::string& text);
std::optional<std::string> resolve_node(Invocation& in, api::Client& client, const std::string& text);

// Lets a command that takes an ID accept a job too. Returns true if the text names a job, and no ID in the
// list at `path` begins with it.
bool names_job(api::Client& client, const std::string& text, std::string_view path);

}  // namespace drover::cli
