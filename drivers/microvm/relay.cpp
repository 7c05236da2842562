// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/relay.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include <csignal>

#include "drivers/microvm/backend.h"
#include "drivers/microvm/file_sync.h"
#include "drivers/microvm/guest_output.h"
#include "drivers/microvm/returned_files.h"
#include "drivers/microvm/system.h"
#include "drivers/microvm/tap.h"

namespace drover::microvm {
namespace {

constexpr const char* kReturnFailed = "copy /alloc/data out of the VM";
constexpr size_t kClientsMax = 64;
constexpr size_t kQueuedBytesMax = 256 << 10;  // beyond this, nothing more is read for the guest
constexpr int64_t kClockPeriodNs = 60 * kSecondNs;
// Scans for changed files are a second apart, or further if they would take more than 1% of a core.
constexpr int64_t kScanPeriodNs = kSecondNs, kScanPauseFactor = 100;
// Lets a task install its handlers before it gets the signals that were sent during the boot.
constexpr int64_t kEarlySignalDelayNs = 2 * kSecondNs;

// Writes what `fd` takes without blocking, and returns how many bytes that removed. An error discards all.
size_t write_some(int fd, std::string& bytes) {
    if (bytes.empty()) return 0;
    const ssize_t written = ::write(fd, bytes.data(), bytes.size());
    const size_t removed = written >= 0 ? static_cast<size_t>(written) : errno == EAGAIN ? 0 : bytes.size();
    bytes.erase(0, removed);
    return removed;
}

bool is_readable(int fd) {
    pollfd item{fd, POLLIN, 0};
    return ::poll(&item, 1, 0) > 0;
}

class Relay {
 public:
    explicit Relay(Launch launch) : launch_(std::move(launch)) {}

    int run() {
        Status status = start();
        while (status && !result_) status = step();
        if (!status) result_ = {kExitVmFailed, 0, false, status.error().message()};
        finish();
        return result_->exit_code;
    }

 private:
    enum class Phase { Booting, CopyingFiles, Starting, Running };
    struct Client {
        UniqueFd socket;
        FrameReader reader;
    };

    Status start();
    Status step();
    void finish();

    void wait_for_events();
    // Returns nullopt if there is nothing to read now, and an empty string at the end of the stream.
    std::optional<std::string_view> read_some(int fd);
    Status read_guest();
    void read_console();
    void read_signals();
    void serve_clients();
    Status advance();
    Status sync_files();
    void send_setup();
    void send_command();
    void send_time();
    void send(Message type, std::string_view payload = {}) { append_frame(to_guest_, type, 0, payload); }
    bool has_room() const { return to_guest_.size() + after_sync_.size() < kQueuedBytesMax; }
    bool accepts_clients() const {
        return phase_ == Phase::Running && has_room() && clients_.size() < kClientsMax &&
               monotonic_ns() >= accept_after_ns_;
    }
    void fail_with_console(const std::string& cause);

    const Launch launch_;
    Phase phase_ = Phase::Booting;
    std::optional<Interface> interface_;
    Hypervisor hypervisor_;
    UniqueFd signals_, control_, channel_;
    GuestOutput guest_;
    Console console_;
    std::optional<FileSync> files_;
    std::optional<ReturnedFiles> returned_;
    std::map<uint32_t, Client> clients_;
    uint32_t last_session_ = 0, unacknowledged_ = 0;
    std::string to_guest_;
    // Signals and commands wait here until the guest has the files that were written before they arrived.
    std::string after_sync_;
    bool scan_wanted_ = false;
    int64_t boot_deadline_ns_ = 0, next_scan_ns_ = 0, next_time_ns_ = 0, accept_after_ns_ = 0;
    std::optional<sdk::ExitResult> result_;
    std::string buffer_ = std::string(kWindowBytes, '\0');
};

Status Relay::start() {
    sigset_t all;
    sigfillset(&all);
    ::sigprocmask(SIG_BLOCK, &all, nullptr);
    signals_.reset(::signalfd(-1, &all, SFD_NONBLOCK | SFD_CLOEXEC));
    control_.reset(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    if (!signals_ || !control_) return Error::from_errno("create the relay's descriptors");
    for (const int fd : {STDOUT_FILENO, STDERR_FILENO})
        ::fcntl(fd, F_SETFL, ::fcntl(fd, F_GETFL) | O_NONBLOCK);
    if (launch_.workload) {
        DROVER_CHECK(listen_at(control_.get(), launch_.dir, kControlSocket));
        DROVER_TRY(Directory alloc_dir, Directory::open(launch_.workload->alloc_dir + "/"));
        DROVER_TRY(auto same_dir, alloc_dir.subdir(""));
        returned_.emplace(std::move(same_dir), launch_.workload->task_name,
                          static_cast<uint64_t>(launch_.workload->disk_bytes));
        guest_.on_file = [this](const Frame& frame) {
            return returned_->receive(frame).context(kReturnFailed);
        };
        files_.emplace(std::move(alloc_dir), launch_.workload->task_name);
    } else {
        ::prctl(PR_SET_PDEATHSIG, SIGTERM);  // no shim supervises a test guest
    }
    if (!launch_.tap.empty()) {
        DROVER_TRY(interface_,
                   attach_tap(launch_, Hypervisor::user_id()).context("connect the VM's network"));
    }
    boot_deadline_ns_ = monotonic_ns() + launch_.machine->boot_timeout_ns;
    return hypervisor_.start(launch_, interface_ ? interface_->mac_text() : "").context("start the VM");
}

void Relay::wait_for_events() {
    std::vector<pollfd> fds;
    const auto watch = [&](int fd, bool read, bool write) {
        const auto events = static_cast<short>((read ? POLLIN : 0) | (write ? POLLOUT : 0));
        if (events != 0) fds.push_back({fd, events, 0});
    };
    watch(hypervisor_.console.get(), true, false);
    watch(hypervisor_.listener.get(), true, false);
    watch(channel_.get(), true, !to_guest_.empty() || (files_ && !files_->idle()) || scan_wanted_);
    watch(signals_.get(), has_room() || phase_ < Phase::Starting, false);
    watch(control_.get(), accepts_clients(), false);
    watch(STDOUT_FILENO, false, !guest_.logs[0].empty());
    watch(STDERR_FILENO, false, !guest_.logs[1].empty());
    for (const auto& [id, client] : clients_)
        watch(client.socket.get(), has_room(), !guest_.sessions[id].empty());
    const int64_t now = monotonic_ns();
    int64_t deadline = phase_ == Phase::Booting ? boot_deadline_ns_ : now + kScanPeriodNs;
    if (accept_after_ns_ > now) deadline = std::min(deadline, accept_after_ns_);
    ::poll(fds.data(), fds.size(), milliseconds_until(deadline));
}

std::optional<std::string_view> Relay::read_some(int fd) {
    const ssize_t size = fd < 0 ? -1 : ::read(fd, buffer_.data(), buffer_.size());
    if (fd < 0 || (size < 0 && errno == EAGAIN)) return std::nullopt;
    return std::string_view(buffer_.data(), static_cast<size_t>(std::max<ssize_t>(size, 0)));
}

Status Relay::step() {
    wait_for_events();
    DROVER_CHECK(read_guest());
    if (guest_.exit && guest_.exit->error.empty() && returned_)
        DROVER_CHECK(returned_->commit().context(kReturnFailed));
    if (guest_.exit) result_ = guest_.exit;
    if (!result_) read_console();
    if (!result_) read_signals();
    if (result_) return {};
    for (const int stream : {0, 1})
        unacknowledged_ += static_cast<uint32_t>(write_some(STDOUT_FILENO + stream, guest_.logs[stream]));
    serve_clients();
    write_some(channel_.get(), to_guest_);
    if (unacknowledged_ > 0 && has_room()) send(Message::Ack, pack(std::exchange(unacknowledged_, 0)));
    return advance();
}

Status Relay::read_guest() {
    if (hypervisor_.listener) {
        channel_.reset(::accept4(hypervisor_.listener.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
        if (channel_) hypervisor_.listener.reset();  // the task's processes cannot connect as well
    }
    const auto bytes = read_some(channel_.get());
    // The console tells why the channel has ended. If the VM keeps running, it is useless.
    if (bytes && bytes->empty()) {
        channel_.reset();
        phase_ = Phase::Booting;
        boot_deadline_ns_ = monotonic_ns() + 10 * kSecondNs;
    }
    return bytes ? guest_.receive(*bytes) : Status();
}

void Relay::read_console() {
    const auto bytes = read_some(hypervisor_.console.get());
    if (!bytes) return;
    console_.append(*bytes);
    if (!bytes->empty() && !console_.halted()) return;
    const int status = hypervisor_.stop();
    fail_with_console(
        WIFSIGNALED(status)
            ? fmt::format("{} was killed by signal {}", launch_.machine->backend, WTERMSIG(status))
            : fmt::format("{} exited with {}", launch_.machine->backend, WEXITSTATUS(status)));
}

void Relay::fail_with_console(const std::string& cause) {
    result_ = console_.failure(cause);
    if (!console_.text().empty()) guest_.logs[1] += "\n--- the VM's console ---\n" + console_.text() + "\n";
}

void Relay::read_signals() {
    signalfd_siginfo info{};
    while ((has_room() || phase_ < Phase::Starting) && ::read(signals_.get(), &info, sizeof info) > 0) {
        const auto number = static_cast<int32_t>(info.ssi_signo);
        // The kernel raises these for the relay's own children and pipes.
        if ((number == SIGCHLD && info.ssi_code != SI_USER) || static_cast<pid_t>(info.ssi_pid) == ::getpid())
            continue;
        if (phase_ < Phase::Starting) result_ = {128 + number, number, false, ""};
        send(Message::Signal, pack(SignalInfo{.number = number}));
    }
}

void Relay::serve_clients() {
    while (accepts_clients()) {
        UniqueFd socket(::accept4(control_.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
        if (!socket) break;
        if (++last_session_ == 0) ++last_session_;
        clients_[last_session_].socket = std::move(socket);
        guest_.sessions[last_session_];
        scan_wanted_ = true;
    }
    for (auto next = clients_.begin(); next != clients_.end();) {
        auto& [id, client] = *next;
        write_some(client.socket.get(), guest_.sessions[id]);
        const auto bytes = has_room() ? read_some(client.socket.get()) : std::nullopt;
        if (bytes) client.reader.feed(*bytes);
        while (const auto frame = client.reader.next())
            append_frame(after_sync_, frame->type, id, frame->payload);
        if (!bytes || (!bytes->empty() && !client.reader.oversized())) {
            ++next;
            continue;
        }
        append_frame(after_sync_, Message::Close, id);
        guest_.sessions.erase(id);
        next = clients_.erase(next);
    }
}

Status Relay::advance() {
    if (phase_ == Phase::Booting) {
        if (!guest_.booted || !channel_) {
            if (monotonic_ns() < boot_deadline_ns_) return {};
            fail_with_console(guest_.booted ? "the guest closed its channel"
                                            : fmt::format("the guest did not boot within {}s (boot_timeout)",
                                                          launch_.machine->boot_timeout_ns / kSecondNs));
            return {};
        }
        if (!launch_.workload) {
            result_.emplace();
            return {};
        }
        send_setup();
        phase_ = Phase::CopyingFiles;
    }
    DROVER_CHECK(sync_files());
    if (phase_ == Phase::CopyingFiles && files_->idle()) {
        send_command();
        phase_ = Phase::Starting;
    }
    if (phase_ == Phase::Starting && guest_.started) {
        if (is_readable(control_.get())) accept_after_ns_ = monotonic_ns() + kEarlySignalDelayNs;
        phase_ = Phase::Running;
    }
    if (phase_ == Phase::Running && to_guest_.empty() && monotonic_ns() >= next_time_ns_) send_time();
    return {};
}

Status Relay::sync_files() {
    if (const int64_t now = monotonic_ns(); files_->idle() && (scan_wanted_ || now >= next_scan_ns_)) {
        const std::clock_t cpu_before = std::clock();
        DROVER_CHECK(files_->scan());
        const int64_t cpu_ns = (std::clock() - cpu_before) * (kSecondNs / CLOCKS_PER_SEC);
        next_scan_ns_ = now + std::max(kScanPeriodNs, kScanPauseFactor * cpu_ns);
        scan_wanted_ = false;
    }
    DROVER_CHECK(files_->pump(to_guest_, kQueuedBytesMax / 2));
    if (files_->idle() && !scan_wanted_) to_guest_ += std::exchange(after_sync_, {});
    return {};
}

void Relay::send_time() {
    const std::chrono::nanoseconds now = std::chrono::system_clock::now().time_since_epoch();
    send(Message::Time, pack(static_cast<int64_t>(now.count())));
    next_time_ns_ = monotonic_ns() + kClockPeriodNs;
}

void Relay::send_setup() {
    const Workload& workload = *launch_.workload;
    send_time();
    char seed[64];
    if (::getrandom(seed, sizeof seed, 0) == sizeof seed) send(Message::Entropy, {seed, sizeof seed});
    send(Message::MountRoot);
    send(Message::Hostname, workload.hostname);
    if (interface_) {
        send(Message::Link, pack(interface_->mtu));
        for (const Prefix& address : interface_->addresses) send(Message::Address, pack(address));
        for (const RouteInfo& route : interface_->routes) send(Message::Route, pack(route));
    }
    for (const auto& [path, text] : workload.files)
        append_file(to_guest_, path, {.modified_ns = std::time(nullptr) * kSecondNs, .mode = S_IFREG | 0644},
                    text);
}

void Relay::send_command() {
    const Workload& workload = *launch_.workload;
    for (const BindMount& mount : workload.mounts)
        send(Message::Bind, pack(uint32_t{mount.read_only}, mount.source + '\0' + mount.target));
    for (const std::string& entry : workload.env) send(Message::Env, entry);
    for (const auto& [path, lines] : workload.accounts) send(Message::Account, (path + '\0').append(lines));
    send(Message::User, workload.user);
    send(Message::WorkDir, workload.work_dir);
    for (const std::string& word : workload.command) send(Message::Arg, word);
    send(Message::Run, pack(uint32_t{0}));
}

void Relay::finish() {
    hypervisor_.stop();
    returned_.reset();
    // If this fails, the task's exit code is still the relay's own.
    static_cast<void>(save_file(launch_.dir + "/" + kResultFile, result_schema().encode(*result_)));
    for (const auto& [id, client] : clients_) write_some(client.socket.get(), guest_.sessions[id]);
    clients_.clear();
    control_.reset();
    // The plugin repeats this when the task is destroyed, but a poststop task may start before that.
    if (!launch_.tap.empty()) static_cast<void>(detach_tap(launch_.tap, launch_.tc));
    for (const int fd : {STDOUT_FILENO, STDERR_FILENO}) {
        ::fcntl(fd, F_SETFL, ::fcntl(fd, F_GETFL) & ~O_NONBLOCK);
        static_cast<void>(write_fully(fd, guest_.logs[fd - STDOUT_FILENO]));
    }
}

}  // namespace

int run_relay(const std::string& launch_file) {
    auto launch = [&]() -> Result<Launch> {
        DROVER_TRY(const std::string bytes, load_file(launch_file));
        ::unlink(launch_file.c_str());
        return launch_schema().decode(bytes);
    }();
    if (launch) return Relay(std::move(*launch)).run();
    fmt::print(stderr, "microvm relay: {}\n", launch.error().message());
    return kExitVmFailed;
}

Result<std::string> link_relay(const std::string& dir) {
    const std::string link = dir + "/drover-microvm-relay";
    ::unlink(link.c_str());
    if (::symlink(fmt::format("/proc/{}/exe", ::getpid()).c_str(), link.c_str()) != 0)
        return Error::from_errno("symlink " + link);
    return link;
}

}  // namespace drover::microvm
