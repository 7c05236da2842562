// SPDX-License-Identifier: Apache-2.0
#include "cli/slurm/step_worker.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include <filesystem>

#include "base/files.h"
#include "base/strings.h"
#include "cli/framework/own_task.h"

namespace drover::cli::slurm {
namespace {

constexpr int kPmiDescriptorMin = 20;  // shell scripts use those below 10 freely

[[noreturn]] void fail_task(const std::string& what) {
    constexpr int kExitNotStarted = 2;  // as on Slurm
    static_cast<void>(
        write_all(STDERR_FILENO, fmt::format("srun: error: {}\n", Error::from_errno(what).message())));
    ::_exit(kExitNotStarted);
}

void redirect_task(int stream, const std::string& path) {
    if (path.empty()) return;
    if (std::error_code ignored; stream != STDIN_FILENO)
        std::filesystem::create_directories(std::filesystem::path(path).parent_path(), ignored);
    const UniqueFd file(
        ::open(path.c_str(), stream == STDIN_FILENO ? O_RDONLY : O_WRONLY | O_CREAT | O_APPEND, 0666));
    if (!file || ::dup2(file.get(), stream) < 0) fail_task(path);
}

// Replaces what describes the node and the devices of srun with this node's values.
void localize(init::Entries& task) {
    for (const auto& [name, value] : enclosing_job()) {
        if (name.starts_with("NOMAD_") || name.starts_with("DROVER_") || name.ends_with("_VISIBLE_DEVICES") ||
            name == "SLURMD_NODENAME" || name == "HOSTNAME")
            task[name] = value;
        if (name.starts_with("SLURM") || name == "PATH") task.try_emplace(name, value);
        if (!task.contains(kTaskGpus) || (name != "CUDA_VISIBLE_DEVICES" && name != "HIP_VISIBLE_DEVICES"))
            continue;
        const auto all = split(value, ',');
        std::vector<std::string> own;
        for (const auto& position : split(task[kTaskGpus], ','))
            if (const auto at = parse_uint(position); at && *at < all.size()) own.push_back(all[*at]);
        task[name] = join(own, ",");
    }
}

[[noreturn]] void exec_words(std::vector<std::string> command) {
    std::vector<char*> argv(command.size() + 1);
    std::ranges::transform(command, argv.begin(), [](std::string& word) { return word.data(); });
    sigset_t none;
    sigemptyset(&none);
    ::sigprocmask(SIG_SETMASK, &none, nullptr);
    std::signal(SIGPIPE, SIG_DFL);
    ::execvp(command.at(0).c_str(), argv.data());
    if (errno == ENOENT) ::execv(command[0].c_str(), argv.data());  // in the working directory
    fail_task(command[0]);
}

std::pair<UniqueFd, UniqueFd> open_pipe() {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0) fail_task("pipe");
    return {UniqueFd(ends[0]), UniqueFd(ends[1])};
}

void discard_signals(const UniqueFd& signals) {
    for (signalfd_siginfo info{}; ::read(signals.get(), &info, sizeof info) > 0;) continue;
}

class StepWorker {
 public:
    explicit StepWorker(StepChannel channel) : channel_(std::move(channel)) {}

    void run() {
        while (channel_.is_open()) {
            wait();
            channel_.transfer();
            while (const auto frame = channel_.receive()) handle(*frame);
            feed_input();
            for (auto& task : tasks_) collect(task);
            if (running_ && has_finished()) finish();
        }
        if (running_ && !own_task_is_stopping()) signal_tasks(SIGKILL);
    }

 private:
    struct Task {
        uint32_t rank = 0;
        pid_t pid = 0;
        UniqueFd input, output, error, pmi;
        std::string unwritten = {};
        bool exited = false;
    };

    bool has_room() const { return channel_.unsent_bytes() < (256u << 10); }

    void wait() {
        std::vector<pollfd> entries = {channel_.wait_entry(), {signals_.get(), POLLIN, 0}};
        for (const auto& task : tasks_) {
            if (!task.unwritten.empty()) entries.push_back({task.input.get(), POLLOUT, 0});
            if (has_room())
                entries.insert(entries.end(), {{task.output.get(), POLLIN, 0},
                                               {task.error.get(), POLLIN, 0},
                                               {task.pmi.get(), POLLIN, 0}});
        }
        ::poll(entries.data(), entries.size(), -1);
        discard_signals(signals_);
    }

    void handle(const Frame& frame) {
        if (frame.type == FrameType::Argument) command_.push_back(frame.data);
        if (frame.type == FrameType::Environment) env_ = init::decode_entries(frame.data);
        if (frame.type == FrameType::Task) start(frame.number, init::decode_entries(frame.data));
        if (frame.type == FrameType::Start) running_ = true;
        if (frame.type == FrameType::Signal) signal_tasks(static_cast<int>(frame.number));
        // A task waits for each short reply, so its socket has room.
        if (const auto task = std::ranges::find(tasks_, frame.number, &Task::rank);
            frame.type == FrameType::Pmi && task != tasks_.end())
            ::send(task->pmi.get(), frame.data.data(), frame.data.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
        if (frame.type != FrameType::Input) return;
        owes_receipt_ = true;
        for (auto& task : tasks_) {
            if (frame.data.empty()) task.input.reset();
            task.unwritten += frame.data;
        }
    }

    void start(uint32_t rank, init::Entries entries) {
        auto input = open_pipe(), output = open_pipe(), error = open_pipe();
        std::array<int, 2> pmi = {-1, -1};
        if (env_.contains(kTaskPmi) && ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pmi.data()) != 0)
            fail_task("socketpair");
        const UniqueFd tasks_pmi(pmi[1]);
        const pid_t pid = ::fork();
        if (pid < 0) fail_task("fork");
        ::setpgid(pid, pid);
        if (pid == 0) {
            ::dup2(input.first.get(), STDIN_FILENO);
            ::dup2(output.second.get(), STDOUT_FILENO);
            ::dup2(error.second.get(), STDERR_FILENO);
            if (tasks_pmi)
                entries["PMI_FD"] = std::to_string(::fcntl(tasks_pmi.get(), F_DUPFD, kPmiDescriptorMin));
            entries.merge(env_);
            exec_task(command_, std::move(entries));
        }
        for (const auto* own : {&input.second, &output.first, &error.first})
            static_cast<void>(set_nonblocking(own->get()));
        if (tasks_pmi) static_cast<void>(set_nonblocking(pmi[0]));
        tasks_.push_back({rank, pid, std::move(input.second), std::move(output.first), std::move(error.first),
                          UniqueFd(pmi[0])});
    }

    void signal_tasks(int signal) const {
        for (const auto& task : tasks_) ::kill(-task.pid, signal);
    }

    void feed_input() {
        bool taken = true;
        for (auto& task : tasks_) {
            if (task.unwritten.empty()) continue;
            const ssize_t size = ::write(task.input.get(), task.unwritten.data(), task.unwritten.size());
            if (size >= 0 || errno != EAGAIN)
                task.unwritten.erase(0, size < 0 ? std::string::npos : static_cast<size_t>(size));
            taken = taken && task.unwritten.empty();
        }
        if (taken && std::exchange(owes_receipt_, false)) channel_.send({FrameType::InputTaken});
    }

    // Sends all that the pipes hold now.
    void copy_output(Task& task) {
        for (const auto& [pipe, type] : {std::pair(&task.output, FrameType::Output),
                                         {&task.error, FrameType::ErrorOutput},
                                         {&task.pmi, FrameType::Pmi}}) {
            int available = 0;
            if (!*pipe || ::ioctl(pipe->get(), FIONREAD, &available) != 0) continue;
            std::string data(static_cast<size_t>(available) + 1, '\0');
            const ssize_t size = ::read(pipe->get(), data.data(), data.size());
            if (size == 0) pipe->reset();
            if (size <= 0) continue;
            data.resize(static_cast<size_t>(size));
            channel_.send({type, task.rank, std::move(data)});
        }
    }

    // An ended task stays a zombie, so that its process group's ID is not reused.
    void collect(Task& task) {
        siginfo_t info{};
        const bool ends =
            !task.exited &&
            ::waitid(P_PID, static_cast<id_t>(task.pid), &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
            info.si_pid != 0;
        if (ends || has_room()) copy_output(task);
        if (!ends) return;
        task.exited = true;
        channel_.send({FrameType::Exit, task.rank,
                       std::to_string(info.si_code == CLD_EXITED ? info.si_status : -info.si_status)});
    }

    // During a stop, a task's children may still be saving their work.
    bool has_finished() const {
        const auto has_writer = [](const Task& task) { return task.output || task.error; };
        return std::ranges::all_of(tasks_, &Task::exited) &&
               !(own_task_is_stopping() && std::ranges::any_of(tasks_, has_writer));
    }

    void finish() {
        if (!own_task_is_stopping()) signal_tasks(SIGKILL);
        for (auto& task : tasks_) copy_output(task);
        tasks_.clear();
        running_ = false;
        channel_.send({FrameType::Done, own_task_is_stopping() ? 1u : 0u});
    }

    StepChannel channel_;
    const UniqueFd signals_ = capture_signals();
    std::vector<std::string> command_;
    init::Entries env_;
    std::vector<Task> tasks_;
    bool running_ = false, owes_receipt_ = false;
};

// Returns a descriptor that hangs up once the handshake has ended.
UniqueFd accept_step(UniqueFd& listener, const std::string& key) {
    UniqueFd socket(::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
    auto handshake = open_pipe();
    if (!socket || ::fork() != 0) return std::move(handshake.first);
    listener.reset();
    StepChannel channel(std::move(socket));
    if (own_task_is_stopping() || !channel.secure(StepChannel::Side::Server, key)) ::_exit(1);
    handshake.second.reset();
    serve_step(std::move(channel));
}

}  // namespace

pid_t init_pid() {
    return static_cast<pid_t>(
        parse_int(init::decode_entries(read_own_init_file(init::kStatusFile))["pid"]).value_or(0));
}

init::Entries enclosing_job() {
    return init::decode_entries(read_file(fmt::format("/proc/{}/environ", init_pid())).value_or(""));
}

std::string own_step_key() {
    return init::decode_entries(read_own_init_file(init::kEnvironmentFile))[kStepKeyEntry];
}

UniqueFd capture_signals() {
    sigset_t signals;
    sigfillset(&signals);
    sigdelset(&signals, SIGTSTP);
    ::sigprocmask(SIG_BLOCK, &signals, nullptr);
    std::signal(SIGCHLD, SIG_DFL);
    return UniqueFd(::signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK));
}

void exec_task(std::vector<std::string> command, init::Entries task) {
    localize(task);
    task["SLURM_TASK_PID"] = std::to_string(::getpid());
    if (::chdir(task[kTaskDirectory].c_str()) != 0) fail_task(task[kTaskDirectory]);
    redirect_task(STDIN_FILENO, task[kTaskInput]);
    redirect_task(STDOUT_FILENO, task[kTaskOutput]);
    redirect_task(STDERR_FILENO, task[kTaskError]);
    init::apply_limits(task[init::kLimitsEntry]);
    ::clearenv();
    for (const auto& [name, value] : task)
        if (!name.starts_with('.')) ::setenv(name.c_str(), value.c_str(), 1);
    for (const int signal : {SIGINT, SIGQUIT}) std::signal(signal, SIG_DFL);  // `srun &` ignores them
    exec_words(std::move(command));
}

void serve_step(StepChannel channel) {
    ::prctl(PR_SET_NAME, "srun-worker");
    StepWorker(std::move(channel)).run();
    ::_exit(0);
}

Result<int> run_gang_member(std::span<const std::string> command) {
    constexpr size_t kHandshakesMax = 16;  // anyone on the network can begin one
    if (environment_variable("DROVER_GANG_RANK") == "0") {
        std::vector<std::string> words = {environment_variable("DROVER_INIT"), "exec"};
        words.insert(words.end(), command.begin(), command.end());
        exec_words(std::move(words));
    }
    const auto signals = capture_signals();
    const auto key = own_step_key();
    DROVER_TRY(auto listener, listen_for_steps(environment_variable("NOMAD_PORT_rendezvous")));
    std::vector<UniqueFd> handshakes;
    while (!own_task_is_stopping()) {
        std::vector<pollfd> entries = {{handshakes.size() < kHandshakesMax ? listener.get() : -1, POLLIN, 0},
                                       {signals.get(), POLLIN, 0}};
        for (const auto& one : handshakes) entries.push_back({one.get(), POLLIN, 0});
        ::poll(entries.data(), entries.size(), -1);
        discard_signals(signals);
        while (::waitpid(-1, nullptr, WNOHANG) > 0) continue;
        std::erase_if(handshakes, [&](const UniqueFd& one) {
            return std::ranges::find(entries, one.get(), &pollfd::fd)->revents != 0;
        });
        if (entries[0].revents != 0) handshakes.push_back(accept_step(listener, key));
    }
    return 0;
}

}  // namespace drover::cli::slurm
