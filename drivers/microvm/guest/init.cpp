// SPDX-License-Identifier: Apache-2.0
// The guest's main loop: connects to the host and carries out its messages.
#include <fcntl.h>
#include <linux/random.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/reboot.h>
#include <sys/signalfd.h>
#include <sys/time.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <ctime>

#include "drivers/microvm/guest/guest.h"

namespace drover::microvm::guest {
namespace {

int channel = -1;
std::string to_host;

void flush() {
    while (!to_host.empty()) {
        const ssize_t written = ::write(channel, to_host.data(), to_host.size());
        if (written <= 0) return;
        to_host.erase(0, static_cast<size_t>(written));
    }
}

void add_entropy(std::string_view bytes) {
    const int size = static_cast<int>(bytes.size());
    const int random = ::open("/dev/urandom", O_WRONLY | O_CLOEXEC);
    ::ioctl(random, RNDADDENTROPY, pack(size * 8, pack(size, bytes)).data());
    ::close(random);
}

// Steps the clock before the task starts, and slews it afterwards.
void set_time(int64_t unix_ns, bool step) {
    constexpr int64_t kSecondNs = 1'000'000'000;
    timespec now{unix_ns / kSecondNs, unix_ns % kSecondNs};
    if (step) ::clock_settime(CLOCK_REALTIME, &now);
    ::clock_gettime(CLOCK_REALTIME, &now);
    const int64_t behind_us = (unix_ns - now.tv_sec * kSecondNs - now.tv_nsec) / 1000;
    const timeval delta{behind_us / 1'000'000, behind_us % 1'000'000};
    ::adjtime(&delta, nullptr);
}

template <class T>
T payload_as(const Frame& frame) {
    std::string_view payload = frame.payload;
    return take<T>(payload).value_or(T());
}

void dispatch(const Frame& frame, Sessions& sessions) {
    switch (frame.type) {
        case Message::Entropy:
            return add_entropy(frame.payload);
        case Message::Time:
            return set_time(payload_as<int64_t>(frame), !sessions.task_started());
        case Message::MountRoot:
            mount_root();
            return start_loopback();
        case Message::Hostname:
            return require(::sethostname(frame.payload.data(), frame.payload.size()) == 0,
                           "set the host name");
        case Message::Link:
            return start_link(payload_as<uint32_t>(frame));
        case Message::Address:
            return add_address(payload_as<Prefix>(frame));
        case Message::Route:
            return add_route(payload_as<RouteInfo>(frame));
        case Message::Env:
            sessions.settings.env.emplace_back(frame.payload);
            return;
        case Message::User:
            sessions.settings.user = frame.payload;
            return;
        case Message::WorkDir:
            sessions.settings.work_dir = frame.payload;
            return make_dirs(sessions.settings.work_dir);
        case Message::Account:
            return add_accounts(frame.payload);
        case Message::Bind:
            return bind_mount(frame.payload);
        case Message::FileBegin:
        case Message::FileData:
        case Message::FileEnd:
        case Message::Remove:
            // A running task must not keep an outdated secret or configuration unnoticed.
            if (const std::string error = receive_file(frame); !error.empty()) fail(error);
            return;
        default:
            return sessions.handle(frame);
    }
}

[[noreturn]] void serve() {
    sigset_t child;
    sigemptyset(&child);
    sigaddset(&child, SIGCHLD);
    ::sigprocmask(SIG_BLOCK, &child, nullptr);
    const int signals = ::signalfd(-1, &child, SFD_NONBLOCK | SFD_CLOEXEC);
    require(signals >= 0, "signalfd");

    Sessions sessions;
    FrameReader reader;
    static char buffer[kWindowBytes];
    for (std::vector<pollfd> fds;;) {
        fds = {{channel, static_cast<short>(to_host.empty() ? POLLIN : POLLIN | POLLOUT), 0},
               {signals, POLLIN, 0}};
        sessions.add_poll_fds(fds);
        ::poll(fds.data(), fds.size(), -1);
        if (fds[1].revents != 0 && ::read(signals, buffer, sizeof buffer) > 0) sessions.reap();
        const ssize_t size = ::read(channel, buffer, sizeof buffer);
        if (size == 0) ::reboot(RB_AUTOBOOT);  // the relay is gone
        if (size > 0) reader.feed({buffer, static_cast<size_t>(size)});
        while (const auto frame = reader.next()) dispatch(*frame, sessions);
        sessions.pump();
        flush();
    }
}

}  // namespace

std::string errno_text(const std::string& what) {
    return what + ": " + std::strerror(errno);
}

void fail(const std::string& reason) {
    if (channel < 0) {
        const std::string line = "drover-init: " + reason + "\n";
        [[maybe_unused]] const ssize_t written = ::write(STDERR_FILENO, line.data(), line.size());
        ::sleep(1);  // lets the console drain
        ::reboot(RB_AUTOBOOT);
    }
    send(Message::Exit, 0, pack(ExitInfo{.exit_code = kExitVmFailed}, reason));
    drain();
    for (;;) ::pause();
}

void drain() {
    ::fcntl(channel, F_SETFL, 0);
    flush();
    ::fcntl(channel, F_SETFL, O_NONBLOCK);
}

void send(Message type, uint32_t session, std::string_view payload) {
    append_frame(to_host, type, session, payload);
}

}  // namespace drover::microvm::guest

int main() {
    using namespace drover::microvm;
    using namespace drover::microvm::guest;
    if (::getpid() != 1) return 1;
    require(::mount("dev", "/dev", "devtmpfs", MS_NOSUID, nullptr) == 0, "mount /dev");
    require(::mount("sys", "/sys", "sysfs", MS_NOSUID | MS_NODEV | MS_NOEXEC, nullptr) == 0, "mount /sys");
    load_modules();
    channel = open_channel();
    send(Message::Hello, 0);
    flush();  // blocks until a serial port is connected
    ::fcntl(channel, F_SETFL, O_NONBLOCK);
    serve();
}
