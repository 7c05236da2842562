// SPDX-License-Identifier: Apache-2.0
// gang hosts, gang exec: a host file and a remote shell for launchers such as mpirun. Both run inside a gang
// member, and take all they need from the task's environment.
#include <csignal>
#include <cstdlib>
#include <thread>

#include "api/client/request_failure.h"
#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"
#include "cli/alloc/alloc_exec.h"
#include "cli/framework/own_task.h"
#include "cli/framework/support.h"
#include "cli/job/plain_error.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr std::string_view kRankHostPrefix = "rank-";
constexpr int kExitGangExecFailed = 255;  // as ssh, so that launchers can tell it from the command's failure
constexpr int64_t kMemberWaitNs = 30 * kMinute;

Result<int64_t> own_gang_size() {
    if (const auto size = parse_int(environment_variable("DROVER_GANG_SIZE")); size && *size > 0)
        return *size;
    return make_error(Code::FailedPrecondition,
                      "DROVER_GANG_SIZE is not set: run this command in a task whose group is in a gang");
}

Result<int64_t> parse_gang_rank(std::string_view host) {
    DROVER_TRY(const int64_t size, own_gang_size());
    const auto rank = parse_int(host.substr(host.starts_with(kRankHostPrefix) ? kRankHostPrefix.size() : 0));
    if (rank && *rank >= 0 && *rank < size) return *rank;
    return make_error(Code::InvalidArgument, "no member {:?} in this gang: expected rank-0 to rank-{}", host,
                      size - 1);
}

// Retries while the agent restarts or the servers have no leader.
Result<api::HttpReply> get_until(api::Client& client, const std::string& path, const api::QueryParams& query,
                                 int64_t deadline) {
    for (;;) {
        auto reply = client.get(path, query);
        if (reply || mono_now() >= deadline) return reply;
        for (const Code final : {Code::PermissionDenied, Code::Unauthenticated, Code::NotFound})
            if (reply.error().code() == final && reply.error().detail<api::ErrorResponse>()) return reply;
        std::this_thread::sleep_for(std::chrono::seconds(1));
    }
}

struct GangPeer {
    std::string alloc_name;
    std::string task;
};

// Prefers the task that has the caller's name, then the leader task.
Result<GangPeer> peer_of_rank(const model::Allocation& own, int64_t rank) {
    const auto* own_group = model::find_group(own.job(), own.task_group());
    const auto own_task = environment_variable("NOMAD_TASK_NAME");
    int64_t index = rank;
    for (const auto& group : own.job().task_groups()) {
        if (!own_group || group.gang() != own_group->gang()) continue;
        if (index >= group.count()) {
            index -= group.count();
            continue;
        }
        GangPeer peer{fmt::format("{}.{}[{}]", own.job_id(), group.name(), index), ""};
        for (const auto& task : group.tasks())
            if (task.lifecycle().hook().empty() && peer.task != own_task &&
                (peer.task.empty() || task.leader() || task.name() == own_task))
                peer.task = task.name();
        if (!peer.task.empty()) return peer;
        break;
    }
    return make_error(Code::NotFound, "the gang has no main task with rank {}", rank);
}

// Returns the ID of the peer's allocation once its task runs.
Result<std::string> await_peer(api::Client& client, const std::string& job_id, const GangPeer& peer,
                               int64_t deadline) {
    for (uint64_t index = 0; mono_now() < deadline;) {
        DROVER_TRY(const auto reply, get_until(client, job_path(job_id, "/allocations"),
                                               {{"index", std::to_string(index)}, {"wait", "1m"}}, deadline));
        index = reply.index();
        DROVER_TRY(const auto allocs, read_list<model::AllocationListStub>(reply.body));
        const model::AllocationListStub* newest = nullptr;
        for (const auto& alloc : allocs)
            if (alloc.name() == peer.alloc_name && (!newest || alloc.create_index() > newest->create_index()))
                newest = &alloc;
        if (!newest || newest->desired_status() != model::kAllocDesiredRun) continue;
        if (newest->client_status() == model::kAllocClientComplete)
            return make_error(Code::FailedPrecondition, "{} has already ended", peer.alloc_name);
        const auto task = newest->task_states().find(peer.task);
        if (newest->client_status() == model::kAllocClientRunning && task != newest->task_states().end() &&
            task->second.state() == model::kTaskStateRunning)
            return newest->id();
    }
    return make_error(Code::DeadlineExceeded, "task {:?} of {} has not started within {}", peer.task,
                      peer.alloc_name, format_duration(kMemberWaitNs));
}

Result<int> exec_in_gang(Invocation& in) {
    DROVER_TRY(const int64_t rank, parse_gang_rank(in.args[0]));
    DROVER_TRY(auto task_api, open_task_api());
    auto& client = task_api.client;
    const int64_t deadline = mono_now() + kMemberWaitNs;
    const auto own_path = "/v1/allocation/" + api::escape_segment(environment_variable("NOMAD_ALLOC_ID"));
    DROVER_TRY(const auto reply, get_until(client, own_path, {}, deadline));
    model::Allocation own;
    DROVER_CHECK(model::json::decode(reply.body, own));
    DROVER_TRY(const auto peer, peer_of_rank(own, rank));
    ports::ExecRequest request;
    DROVER_TRY(request.alloc_id, await_peer(client, own.job_id(), peer, deadline));
    request.task = peer.task;
    request.command = {"/bin/sh", "-c", join(std::vector(in.args.begin() + 1, in.args.end()), " ")};
    if (!environment_variable("DROVER_INIT").empty())
        request.command.insert(request.command.begin(), {"/bin/sh", "-c", kWithRunEnvironment, "sh"});
    return exec_with_streams(client, request, in.io);
}

int gang_exec(Invocation& in) {
    // A group's warning signal also reaches this process. Dying of it would end the remote command.
    std::signal(SIGUSR1, SIG_IGN);
    std::signal(SIGUSR2, SIG_IGN);
    const auto code = exec_in_gang(in);
    if (code) return *code;
    auto reason = plain_error(code.error());
    // The task's identity is the token here, so the general advice does not apply.
    if (is_plain_denial(code.error()))
        reason = Error(
            Code::PermissionDenied,
            "Permission denied: only a main task can enter the main tasks of its own running gang. Run the "
            "command from such a task, or use `drover alloc exec`");
    fail(in, "Error running a command in {}: {}", in.args[0], reason);
    return kExitGangExecFailed;
}

int gang_hosts(Invocation& in) {
    const auto size = own_gang_size();
    if (!size) return fail_text(in, size.error());
    for (int64_t rank = 0; rank < *size; ++rank) in.io.line(fmt::format("{}{}", kRankHostPrefix, rank));
    return kExitOk;
}

}  // namespace

std::vector<Command> gang_commands() {
    return {
        {.name = "gang exec",
         .synopsis = "Runs a command in another member of this task's gang",
         .usage = "<rank> <command>...",
         .description = "Works like ssh, so that mpirun can use it as its remote shell. The rank is a number "
                        "or a name from 'gang hosts'. The words of the command are joined and run by /bin/sh "
                        "once the member has started. Exits with the command's exit code, or with 255 if it "
                        "could not be run.\n\nThe calling task needs an identity block with env or file set, "
                        "but no ACL policy.",
         .general = General::None,
         .args = {2, kUnlimitedArgs, "This command takes a rank and a command"},
         .own_args = 1,
         .run = gang_exec},
        {.name = "gang hosts",
         .synopsis = "Prints a host file for this task's gang",
         .description = "Prints one line per member: rank-0, rank-1 and so on. These names are for "
                        "'gang exec'; they do not resolve in DNS.",
         .general = General::None,
         .run = gang_hosts},
    };
}

}  // namespace drover::cli
