// SPDX-License-Identifier: Apache-2.0
// Writes the audit log to a file or Unix socket. A dedicated thread writes in batches, so request threads
// never block on I/O.
//
// A file gets whole lines only, even on a full disk. If a crash truncates a line, the next start terminates
// it. On a socket, a line counts as written once the kernel accepts it. A failed batch is resent after
// reconnecting, so readers may see duplicates.
#pragma once
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "base/rotating_file.h"

namespace drover::api {

class AuditSink {
 public:
    struct Options {
        std::string name;  // sink name for log messages
        RotatingFile::Options file;
        bool socket = false;  // if true, `file.path` names a Unix socket to connect to
        int64_t reader_timeout_ns = 1'000'000'000;
    };
    using Done = std::function<void(const Status& written)>;

    // Fails if the file cannot be opened. A socket is connected on first use.
    static Result<std::unique_ptr<AuditSink>> open(Options options);
    ~AuditSink();  // flushes the queue
    // Queues a line for writing. Thread-safe. `done` receives the result and must not block. It runs on the
    // sink's thread or, if the queue is full, immediately with an error.
    void write(std::string line, Done done);
    // Reopens the file after external log rotation.
    void reopen();

 private:
    explicit AuditSink(Options options);
    void run();
    Status put(std::string_view lines);
    Status send(std::string_view lines);
    Status send_all(std::string_view lines) const;
    void log_result(const Status& written, size_t lines);

    const Options options_;
    RotatingFile file_;
    UniqueFd socket_;
    size_t lost_ = 0;  // lines lost since the last successful write

    std::mutex mutex_;
    std::condition_variable changed_;
    struct Line {
        std::string text;
        Done done;
    };
    std::vector<Line> waiting_;
    bool reopen_ = false, stopped_ = false;
    std::thread thread_;  // declared last, because it uses the other members
};

}  // namespace drover::api
