// SPDX-License-Identifier: Apache-2.0
// One command of `alloc exec`, in a child of the sandbox's init. Its pipes or terminal are created inside the
// sandbox and relayed as bytes, so that the task never holds a descriptor of the plugin's.
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include <initializer_list>

#include "plugin-sdk/shim/init.h"
#include "plugin-sdk/shim/shim.h"

namespace drover::shim {
namespace {

constexpr char kEndOfInput = 4;  // Ctrl-D
constexpr int kHangUpGraceMs = 1000;
constexpr int kLastChunksMax = 64;  // more than a pipe holds; a background process could write for ever

// Relays between the plugin's connection and one command.
class ExecRelay {
 public:
    explicit ExecRelay(int connection) : connection_(connection) {}

    // These return false and set errno.
    bool open_pipes() {
        int in[2], out[2], err[2];
        if (::pipe2(in, O_CLOEXEC) != 0 || ::pipe2(out, O_CLOEXEC) != 0 || ::pipe2(err, O_CLOEXEC) != 0)
            return false;
        stdio_ = {in[0], out[1], err[1]};
        in_ = in[1];
        out_ = out[0];
        err_ = err[0];
        return true;
    }

    bool open_terminal() {
        int locked = 0, number = 0;
        in_ = open_path("/dev/ptmx", O_RDWR | O_NOCTTY);
        if (in_ < 0 || ::ioctl(in_, TIOCSPTLCK, &locked) != 0 || ::ioctl(in_, TIOCGPTN, &number) != 0)
            return false;
        const int terminal =
            open_path(sys::Text<32>().add("/dev/pts/").add(number).c_str(), O_RDWR | O_NOCTTY);
        stdio_ = {terminal, terminal, terminal, true};
        out_ = ::fcntl(in_, F_DUPFD_CLOEXEC, 0);
        return terminal >= 0 && out_ >= 0;
    }

    bool start(char** argv) {
        child_events_ = open_child_events();
        command_ = child_events_ < 0 ? -1 : start_command(argv, stdio_);
        if (command_ < 0) return false;
        for (const int fd : {stdio_.in, stdio_.out, stdio_.err}) ::close(fd);
        for (const int fd : {in_, out_, err_}) ::fcntl(fd, F_SETFL, O_NONBLOCK);
        return true;
    }

    void run() {
        int status = 0;
        while (!reap_children(child_events_, command_, &status)) {
            // The connection is not read while the command has input to catch up with.
            const bool has_input = input_sent_ < input_size_;
            pollfd items[] = {{connection_, has_input ? short{POLLHUP} : short{POLLIN}, 0},
                              {has_input ? in_ : -1, POLLOUT, 0},
                              {out_, POLLIN, 0},
                              {err_, POLLIN, 0},
                              {child_events_, POLLIN, 0}};
            if (::poll(items, 5, -1) < 0) continue;
            if (items[0].revents != 0 && (has_input || !receive_frame())) return hang_up();
            if (items[1].revents != 0) write_input();
            relay_output();
        }
        for (int i = 0; i < kLastChunksMax; ++i)
            if (!relay_output()) break;
        send_frame(connection_, {InitFrameType::Done, static_cast<uint32_t>(status)});
    }

 private:
    bool receive_frame() {
        InitFrame frame;
        if (!receive_exactly(connection_, &frame, sizeof frame)) return false;
        input_sent_ = input_size_ = 0;
        if (frame.type == InitFrameType::Stdin) {
            if (frame.value > sizeof input_ || !receive_exactly(connection_, input_, frame.value))
                return false;
            if (in_ >= 0) input_size_ = frame.value;
        } else if (frame.type == InitFrameType::Resize) {
            const winsize size{static_cast<uint16_t>(frame.value >> 16), static_cast<uint16_t>(frame.value),
                               0, 0};
            ::ioctl(in_, TIOCSWINSZ, &size);
        } else if (frame.type == InitFrameType::StdinClosed && stdio_.is_terminal) {
            input_[input_size_++] = kEndOfInput;
        } else if (frame.type == InitFrameType::StdinClosed) {
            ::close(in_);
            in_ = -1;
        }
        return true;
    }

    // Drops the input if the command has closed its end.
    void write_input() {
        const ssize_t written = ::write(in_, input_ + input_sent_, input_size_ - input_sent_);
        if (written >= 0) input_sent_ += static_cast<size_t>(written);
        if (written < 0 && errno != EAGAIN) input_sent_ = input_size_;
    }

    // Returns true if there was output.
    bool relay_output() {
        const bool had_stdout = relay_chunk(out_, InitFrameType::Stdout);
        return relay_chunk(err_, InitFrameType::Stderr) || had_stdout;
    }

    bool relay_chunk(int& fd, InitFrameType type) const {
        if (fd < 0) return false;
        char bytes[kInitChunkBytesMax];
        const ssize_t size = ::read(fd, bytes, sizeof bytes);
        if (size > 0) return send_frame(connection_, {type, static_cast<uint32_t>(size)}, bytes);
        if (size == 0 || errno != EAGAIN) fd = -1;
        return false;
    }

    void hang_up() const {
        ::kill(-command_, SIGHUP);
        pollfd exited{child_events_, POLLIN, 0};
        ::poll(&exited, 1, kHangUpGraceMs);
        ::kill(-command_, SIGKILL);  // The command is not reaped yet, so its ID is still that of its group.
    }

    const int connection_;
    CommandStdio stdio_;                 // the command's ends
    int in_ = -1, out_ = -1, err_ = -1;  // the relay's ends
    int child_events_ = -1;
    pid_t command_ = -1;
    char input_[kInitChunkBytesMax] = {};
    size_t input_size_ = 0, input_sent_ = 0;
};

// Returns null and sets errno if it fails.
char** receive_command(int connection, uint32_t size) {
    void* bytes = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (bytes == MAP_FAILED) return nullptr;
    SpecReader spec;
    if (!receive_exactly(connection, bytes, size) || spec.open(bytes, size)) return errno = EPROTO, nullptr;
    char** const arguments = spec_strings(spec, Tag::Arg);
    return arguments ? arguments + 1 : nullptr;
}

void add_default_term() {
    static char default_term[] = "TERM=xterm";
    char** entry = environ;
    while (*entry && std::strncmp(*entry, "TERM=", 5) != 0) ++entry;
    if (!*entry) *entry = default_term;
}

bool send_bytes(int connection, const void* data, size_t size) {
    for (size_t done = 0; done < size;) {
        const ssize_t sent =
            ::send(connection, static_cast<const char*>(data) + done, size - done, MSG_NOSIGNAL);
        if (sent <= 0) return false;
        done += static_cast<size_t>(sent);
    }
    return true;
}

}  // namespace

bool receive_exactly(int connection, void* data, size_t size) {
    for (size_t done = 0; done < size;) {
        const ssize_t received = ::read(connection, static_cast<char*>(data) + done, size - done);
        if (received <= 0) return false;
        done += static_cast<size_t>(received);
    }
    return true;
}

bool send_frame(int connection, InitFrame frame, const char* bytes) {
    return send_bytes(connection, &frame, sizeof frame) &&
           (!bytes || send_bytes(connection, bytes, frame.value));
}

void serve_exec(int connection, InitFrame request) {
    const bool has_terminal = request.type == InitFrameType::ExecTerminal;
    if (has_terminal) add_default_term();
    ExecRelay relay(connection);
    char** const argv = receive_command(connection, request.value);
    if (argv && (has_terminal ? relay.open_terminal() : relay.open_pipes()) && relay.start(argv))
        relay.run();
    else
        send_frame(connection, {InitFrameType::Failed, static_cast<uint32_t>(errno)});
}

}  // namespace drover::shim
