// SPDX-License-Identifier: Apache-2.0
// The process manager's side of the PMI-1 wire protocol, through which the ranks of MPICH and its derivatives
// find each other. Pure.
#pragma once
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::cli::slurm {

class PmiServer {
 public:
    explicit PmiServer(const std::vector<int64_t>& tasks_per_node);

    struct Reply {
        uint32_t rank;
        std::string line;
    };
    // Fails if the step cannot go on, for example because a rank has aborted it.
    Result<std::vector<Reply>> receive(uint32_t rank, std::string_view bytes);
    Status note_exit(uint32_t rank);

 private:
    using Fields = std::map<std::string, std::string>;
    Status handle(uint32_t rank, Fields fields, std::vector<Reply>& replies);
    Status check_barrier() const;

    size_t ranks_ = 0, stored_bytes_ = 0;
    Fields store_;
    std::map<uint32_t, std::string> unfinished_lines_;
    std::set<uint32_t> in_barrier_, exited_, connected_;
};

}  // namespace drover::cli::slurm
