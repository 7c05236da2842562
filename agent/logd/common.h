// SPDX-License-Identifier: Apache-2.0
// What keeper and worker share: the directory, locks, notes, opening a stream's FIFO, a little server. Built
// without exceptions; only base/sys.
#pragma once
#include <sys/types.h>

#include <cstdint>
#include <vector>

#include "base/sys/logd_wire.h"
#include "base/sys/proc.h"

namespace drover::logd {

constexpr int kPipeBytes = 1 << 20;

struct Home {
    const char* path = nullptr;
    int fd = -1;
    int streams = -1;  // kStreamsFile
    int starter = -1;  // the keeper's first process waits until this is closed
};

void note(const Home& home, const char* who, const char* what, const char* detail, int error_number);
// Takes the lock and writes our pid into it; -1 when somebody has it, unless we are to wait.
enum class IfTaken { Fail, Wait };
int take_lock(const Home& home, const char* name, IfTaken if_taken);
void calm_process();  // all signals blocked, not the OOM killer's first choice, as many descriptors as
                      // allowed

// 0 or errno: ENOENT when there is no such stream (any more). Notes the rest.
int load_stream(const Home& home, const char* who, uint32_t key, StreamSlot* slot);
std::vector<uint32_t> stream_keys(const Home& home);
// Request::Open: `open` gives 0 or errno, and the first that fails is answered.
template <class Open>
void open_each(const RequestFrame& frame, Reply* reply, Open&& open) {
    for (const uint32_t key : frame.keys) {
        if (key == kNoKey || reply->error_number != 0) continue;
        reply->error_number = open(key);
        reply->key = key;
    }
}
// Opens the FIFO that was meant, read-write; when its path is gone, through the descriptor of the other process of
// logd, which holds `other_lock`. -1 with errno.
int open_fifo(const Home& home, const StreamView& view, const char* other_lock);

// A listening unix socket and its clients. The owner polls the descriptors and calls back in.
struct Connection {
    int fd = -1;
    size_t used = 0;
    bool watching = false;
    char bytes[sizeof(RequestFrame)];
};
class Server {
 public:
    bool listen(const Home& home, const char* name);
    int fd() const { return listen_fd_; }
    std::vector<Connection>& connections() { return connections_; }
    int accept();  // the new descriptor or -1
    // 1: `frame` holds the next request; 0: nothing yet; -1: closed.
    int read(Connection& connection, RequestFrame* frame);
    void send(Connection& connection, const Reply& reply);  // closes a connection that does not take it
    void close(Connection& connection);
    void sweep();  // forgets closed connections

 private:
    int listen_fd_ = -1;
    std::vector<Connection> connections_;
};

int run_keeper(const Home& home);
int run_worker(const Home& home, pid_t keeper);

}  // namespace drover::logd
