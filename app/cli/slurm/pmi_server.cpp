// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/pmi_server.h"

#include "base/strings.h"

namespace drover::cli::slurm {
namespace {

constexpr size_t kPmiLineBytesMax = 4096, kPmiEntryBytes = 128, kPmiStoreBytesMax = 256U << 20;

std::map<std::string, std::string> pmi_fields(std::string_view line) {
    std::map<std::string, std::string> fields;
    for (const auto& word : split(line, ' '))
        if (const size_t equals = word.find('='); equals != std::string::npos)
            fields[word.substr(0, equals)] = word.substr(equals + 1);
    return fields;
}

}  // namespace

PmiServer::PmiServer(const std::vector<int64_t>& tasks_per_node) {
    // Each block is "(first node, nodes, tasks on each)".
    std::string blocks;
    for (auto first = tasks_per_node.begin(), end = first; first != tasks_per_node.end(); first = end) {
        end = std::find_if(first, tasks_per_node.end(), [&](int64_t tasks) { return tasks != *first; });
        blocks += fmt::format(",({},{},{})", first - tasks_per_node.begin(), end - first, *first);
        ranks_ += static_cast<size_t>((end - first) * *first);
    }
    store_["PMI_process_mapping"] = fmt::format("(vector{})", blocks);
}

Result<std::vector<PmiServer::Reply>> PmiServer::receive(uint32_t rank, std::string_view bytes) {
    std::vector<Reply> replies;
    auto& text = unfinished_lines_[rank] += bytes;
    for (size_t end = 0; (end = text.find('\n')) != std::string::npos; text.erase(0, end + 1))
        DROVER_CHECK(handle(rank, pmi_fields(std::string_view(text).substr(0, end)), replies));
    if (text.size() <= kPmiLineBytesMax) return replies;
    text.clear();
    return make_error(Code::InvalidArgument, "task {} sent a PMI line of over {} bytes", rank,
                      kPmiLineBytesMax);
}

Status PmiServer::handle(uint32_t rank, Fields fields, std::vector<Reply>& replies) {
    static const Fields kFixedReplies = {{"get_maxes", "maxes kvsname_max=256 keylen_max=64 vallen_max=1024"},
                                         {"get_appnum", "appnum appnum=0"},
                                         {"get_my_kvsname", "my_kvsname kvsname=step"},
                                         {"finalize", "finalize_ack"}};
    const auto reply = [&](uint32_t to, const std::string& text) {
        replies.push_back({to, "cmd=" + text + "\n"});
    };
    const auto command = fields["cmd"];
    if (command == "finalize") connected_.erase(rank);
    if (kFixedReplies.contains(command)) {
        reply(rank, kFixedReplies.at(command));
    } else if (command == "init" && fields["pmi_version"] == "1") {
        connected_.insert(rank);
        reply(rank, "response_to_init pmi_version=1 pmi_subversion=1 rc=0");
    } else if (command == "get_universe_size") {
        reply(rank, fmt::format("universe_size size={}", ranks_));
    } else if (command == "put") {
        stored_bytes_ += kPmiEntryBytes + fields["key"].size() + fields["value"].size();
        if (stored_bytes_ > kPmiStoreBytesMax)
            return Error(Code::ResourceExhausted, "the tasks have stored too much through PMI");
        store_[fields["key"]] = fields["value"];
        reply(rank, "put_result rc=0 msg=success");
    } else if (command == "get") {
        const auto found = store_.find(fields["key"]);
        reply(rank, found == store_.end() ? "get_result rc=-1 msg=key_not_found value=unknown"
                                          : "get_result rc=0 msg=success value=" + found->second);
    } else if (command == "barrier_in") {
        in_barrier_.insert(rank);
        if (in_barrier_.size() < ranks_) return check_barrier();
        for (const uint32_t waiting : std::exchange(in_barrier_, {})) reply(waiting, "barrier_out");
    } else if (command == "abort") {
        return make_error(Code::Aborted, "task {} has aborted the MPI program", rank);
    } else {
        return make_error(
            Code::Unimplemented,
            "task {} sent the PMI command {:?}, but srun has only PMI-1, without spawning: start the "
            "program with mpirun",
            rank, command);
    }
    return {};
}

Status PmiServer::note_exit(uint32_t rank) {
    exited_.insert(rank);
    // Its peers would wait for it for ever.
    if (connected_.erase(rank) > 0 && exited_.size() < ranks_)
        return make_error(Code::Aborted, "task {} has ended without MPI_Finalize", rank);
    return check_barrier();
}

Status PmiServer::check_barrier() const {
    if (in_barrier_.empty() || exited_.empty()) return {};
    return make_error(
        Code::Aborted,
        "task {} waits for its MPI peers, but task {} has ended. For independent tasks, use --mpi=none",
        *in_barrier_.begin(), *exited_.begin());
}

}  // namespace drover::cli::slurm
