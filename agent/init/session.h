// SPDX-License-Identifier: Apache-2.0
// Keeps an interactive command's terminal or pipes, and serves them to one viewer at a time. The command
// notices nothing when that viewer's connection breaks.
#pragma once
#include <poll.h>

#include <array>
#include <deque>
#include <vector>

#include "agent/init/abandonment.h"
#include "base/sys/session_link.h"

namespace drover::init {

class Session {
 public:
    enum class Kind : uint8_t { Terminal, Pipes };
    Session(Kind kind, const std::string& socket_file);

    // Gives the forked command its standard streams and its process group.
    void enter();
    // Call it after the fork, so that the command's pipes can end.
    void close_command_ends();
    // Sends the exit code, after all that the command has written.
    void announce_end(int exit_code);

    void add_wait_entries(std::vector<pollfd>& entries) const;
    // Moves all data that can move without waiting.
    void transfer();

    bool is_terminal() const { return kind_ == Kind::Terminal; }
    bool has_had_viewer() const { return has_had_viewer_; }
    bool has_undelivered_output() const { return link_.unconfirmed_bytes() > 0; }
    const Abandonment& abandonment() const { return abandonment_; }

 private:
    void open_terminal();
    void open_pipes();
    void accept_viewer();
    void read_viewer();
    void write_viewer();
    void feed_command();
    bool feed(SessionFrame& frame);  // returns false if the command's input is full
    void read_command(UniqueFd& stream, SessionFrame::Type type);
    bool takes_output() const;

    const Kind kind_;
    const uint64_t id_;
    UniqueFd listener_, viewer_;
    UniqueFd input_, output_, error_;
    std::array<UniqueFd, 3> command_ends_;
    SessionLink link_;
    std::deque<SessionFrame> unfed_;
    std::string unwritten_;
    Abandonment abandonment_;
    bool has_had_viewer_ = false, is_ending_ = false;
};

}  // namespace drover::init
