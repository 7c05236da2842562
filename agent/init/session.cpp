// SPDX-License-Identifier: Apache-2.0
#include "agent/init/session.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <termios.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

#include "agent/init/command.h"
#include "agent/init/processes.h"
#include "agent/init/sockets.h"

namespace drover::init {

using Type = SessionFrame::Type;

Session::Session(Kind kind, const std::string& socket_file)
    : kind_(kind),
      id_(static_cast<uint64_t>(std::chrono::system_clock::now().time_since_epoch().count())),
      listener_(listen_on(socket_file.c_str())) {
    if (!listener_) fail("cannot listen for the session's viewer");
    is_terminal() ? open_terminal() : open_pipes();
    for (const auto* own : {&input_, &output_, &error_}) ::fcntl(own->get(), F_SETFL, O_NONBLOCK);
}

void Session::open_terminal() {
    std::array<char, 64> name{};
    output_.reset(::posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC));
    if (!output_ || ::unlockpt(output_.get()) != 0 ||
        ::ptsname_r(output_.get(), name.data(), name.size()) != 0)
        fail("cannot open a terminal");
    input_.reset(::fcntl(output_.get(), F_DUPFD_CLOEXEC, 0));
    for (auto& end : command_ends_) {
        end.reset(::open(name.data(), O_RDWR | O_NOCTTY | O_CLOEXEC));  // trusted path: opened as the task
        if (!end) fail("cannot open a terminal");
    }
}

void Session::open_pipes() {
    for (size_t stream = 0; auto* own : {&input_, &output_, &error_}) {
        std::array<int, 2> ends{};
        if (::pipe2(ends.data(), O_CLOEXEC) != 0) fail("cannot open a pipe");
        own->reset(ends[stream == STDIN_FILENO ? 1 : 0]);
        command_ends_[stream].reset(ends[stream == STDIN_FILENO ? 0 : 1]);
        ++stream;
    }
}

void Session::enter() {
    ::setsid();
    for (int stream = 0; const auto& end : command_ends_) ::dup2(end.get(), stream++);
    if (is_terminal()) ::ioctl(STDIN_FILENO, TIOCSCTTY, 0);
}

// A terminal stays open, because the command may open it again as /dev/tty.
void Session::close_command_ends() {
    if (is_terminal()) return;
    for (auto& end : command_ends_) end.reset();
}

void Session::announce_end(int exit_code) {
    is_ending_ = true;  // what a pipe holds may exceed the window
    read_command(output_, Type::Output);
    read_command(error_, Type::ErrorOutput);
    is_ending_ = false;
    link_.send(Type::Ending, std::to_string(exit_code));
}

// Output through pipes is data, so the command waits. Without a viewer, a terminal scrolls on.
bool Session::takes_output() const {
    return is_ending_ || link_.unconfirmed_bytes() < SessionLink::kWindowBytes ||
           (is_terminal() && !abandonment_.has_recent_contact());
}

void Session::add_wait_entries(std::vector<pollfd>& entries) const {
    entries.push_back({listener_.get(), POLLIN, 0});
    entries.push_back(
        {viewer_.get(), static_cast<int16_t>(unwritten_.empty() ? POLLIN : POLLIN | POLLOUT), 0});
    if (!unfed_.empty()) entries.push_back({input_.get(), POLLOUT, 0});
    if (takes_output())
        entries.insert(entries.end(), {{output_.get(), POLLIN, 0}, {error_.get(), POLLIN, 0}});
}

void Session::transfer() {
    accept_viewer();
    read_viewer();
    feed_command();
    read_command(output_, Type::Output);
    read_command(error_, Type::ErrorOutput);
    write_viewer();
    abandonment_.update();
}

// The newest connection wins, because the last one may be dead without knowing it.
void Session::accept_viewer() {
    UniqueFd viewer(::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
    if (!viewer) return;
    viewer_ = std::move(viewer);
    link_.reconnect();
    unwritten_ = SessionLink::encode({Type::Hello, id_, ""});
}

void Session::read_viewer() {
    if (!viewer_) return;
    std::array<char, SessionLink::kFrameBytesMax> buffer{};
    const ssize_t size = ::read(viewer_.get(), buffer.data(), buffer.size());
    if (size < 0 && errno == EAGAIN) return;
    if (size <= 0) return viewer_.reset();
    for (auto& frame : link_.receive({buffer.data(), static_cast<size_t>(size)})) {
        has_had_viewer_ = true;  // its first frame has the terminal's size
        unfed_.push_back(std::move(frame));
    }
    if (link_.is_broken()) return viewer_.reset();
    abandonment_.note_contact();
    link_.repeat_receipt();  // a sign of life in return
}

void Session::write_viewer() {
    while (viewer_) {
        if (unwritten_.empty()) unwritten_ = link_.take_bytes();
        if (unwritten_.empty()) return;
        const ssize_t size = ::send(viewer_.get(), unwritten_.data(), unwritten_.size(), MSG_NOSIGNAL);
        if (size < 0 && errno == EAGAIN) return;
        if (size < 0) return viewer_.reset();
        unwritten_.erase(0, static_cast<size_t>(size));
    }
}

void Session::feed_command() {
    for (; !unfed_.empty() && feed(unfed_.front()); unfed_.pop_front()) link_.confirm(unfed_.front());
}

bool Session::feed(SessionFrame& frame) {
    if (frame.type == Type::Resize) {
        winsize size{};
        size.ws_row = static_cast<uint16_t>(to_number(frame.data));
        size.ws_col = static_cast<uint16_t>(to_number(frame.data.substr(frame.data.find(' ') + 1)));
        ::ioctl(output_.get(), TIOCSWINSZ, &size);
    }
    if (frame.type != Type::Input) return true;
    if (frame.data.empty() && is_terminal()) frame.data = {CEOF};
    if (frame.data.empty()) input_.reset();
    const ssize_t size = ::write(input_.get(), frame.data.data(), frame.data.size());
    if (size < 0) return errno != EAGAIN;  // otherwise the command has closed its input
    return frame.data.erase(0, static_cast<size_t>(size)).empty();
}

void Session::read_command(UniqueFd& stream, Type type) {
    constexpr int kReadsMax = 16;  // then signals get their turn
    std::array<char, SessionLink::kFrameBytesMax> buffer{};
    for (int reads = 0; stream && takes_output() && reads < kReadsMax; ++reads) {
        const ssize_t size = ::read(stream.get(), buffer.data(), buffer.size());
        if (size == 0) stream.reset();
        if (size <= 0) return;
        link_.send(type, std::string(buffer.data(), static_cast<size_t>(size)));
        while (is_terminal() && link_.unconfirmed_bytes() > 2 * SessionLink::kWindowBytes)
            link_.drop_oldest();
    }
}

}  // namespace drover::init
