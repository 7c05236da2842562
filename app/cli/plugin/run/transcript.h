// SPDX-License-Identifier: Apache-2.0
// The output of `plugin run`: RPCs and the plugin's and task's output, each line labelled with its source.
#pragma once
#include <list>
#include <mutex>
#include <string>

#include "base/fd.h"
#include "base/result.h"
#include "cli/framework/command.h"

namespace drover::cli {

// Thread-safe.
class Transcript {
 public:
    explicit Transcript(Streams io);
    ~Transcript();

    // Creates a FIFO and prints what is written to it.
    Status follow(const std::string& path, std::string label);
    // Prints what is written to a nonblocking pipe, ahead of any FIFO's output that arrives with it.
    void follow(UniqueFd pipe, std::string label);
    // Prints the output that has arrived.
    void poll();
    // Prints pending output first, so that it precedes the response to the RPC that caused it.
    void print(std::string_view label, std::string_view text);

 private:
    struct Source {
        std::string label;
        UniqueFd fifo;
        std::string partial = {};
        int64_t read_at_ns = 0;
    };
    void drain();
    void end_line(Source& source);
    void write(std::string_view label, std::string_view line);

    Streams io_;
    std::mutex mutex_;
    std::list<Source> sources_;
};

}  // namespace drover::cli
