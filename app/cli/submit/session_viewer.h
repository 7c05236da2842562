// SPDX-License-Identifier: Apache-2.0
// Connects this process's standard streams to a session that an init keeps (base/sys/session_link.h). No
// input or output is lost or repeated from one connection to the next.
#pragma once
#include <boost/asio/io_context.hpp>
#include <boost/asio/thread_pool.hpp>

#include "api/client/exec_call.h"
#include "base/sys/session_link.h"
#include "cli/framework/command.h"
#include "cli/framework/exec_terminal.h"

namespace drover::cli {

// Returns a request that runs the task's init with these arguments.
ports::ExecRequest init_request(const std::string& alloc_id, const std::vector<std::string>& arguments);

class SessionViewer {
 public:
    enum class End : uint8_t {
        Disconnected,
        NoSession,    // the init has none of that name
        Unsupported,  // the init does not know the arguments
        Escaped,
        OutputClosed,
        InputLost,  // the task has started again, and has missed input that cannot be repeated
    };
    static constexpr int64_t kRetryNs = kSecond / 4;

    // `on_first_attach` is called before the command can start.
    SessionViewer(const Streams& streams, bool has_terminal, std::function<void()> on_first_attach = nullptr);

    // Runs the init with these arguments, and returns when the connection ends. Fails only if another attempt
    // is useless. Tells the user of a break that lasts.
    Result<End> attach(api::Client& client, const std::string& alloc_id,
                       const std::vector<std::string>& arguments);
    bool has_attached() const { return session_.has_value(); }
    // Is set once the command has ended. The end of its run may be reported many seconds later.
    std::optional<int> exit_code() const { return exit_code_; }
    // Waits until all received output is written.
    void finish() { writer_.join(); }

 private:
    Result<End> relay(api::Client& client, const ports::ExecRequest& request);
    void end(Result<End> reason);
    void flush();
    void receive(std::string bytes);
    bool greet(uint64_t session);
    void write(init::SessionFrame frame);
    void send_input(const std::string& piece);
    void resume_input();
    void send_size();

    const Streams& streams_;
    const bool has_terminal_, is_raw_;
    std::function<void()> on_first_attach_;
    EscapeFilter escape_;
    boost::asio::io_context io_;
    init::SessionLink link_, greeting_;
    std::string first_bytes_, size_;
    std::optional<uint64_t> session_;
    std::optional<int> exit_code_;
    std::unique_ptr<api::ExecCall> call_;
    std::optional<Result<End>> end_;
    std::optional<RawTerminal> raw_;
    int64_t heard_at_ = 0, detached_at_ = 0;
    bool is_attached_ = false, is_reader_paused_ = false, has_reported_break_ = false;
    // These two post to `io_` from their threads, so they end first.
    std::optional<InputReader> reader_;
    boost::asio::thread_pool writer_{1};
};

}  // namespace drover::cli
