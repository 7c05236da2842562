// SPDX-License-Identifier: Apache-2.0
// Starts a command as the task's user, whose name is resolved in the guest's own files.
#include <fcntl.h>
#include <grp.h>
#include <pty.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstdlib>

#include "drivers/microvm/guest/guest.h"

namespace drover::microvm::guest {
namespace {

using Fields = std::vector<std::string>;

struct Identity {
    uint32_t uid = 0, gid = 0;
    std::vector<gid_t> groups;
    std::string home = "/", error;
};

Fields split_at(const std::string& text, char separator) {
    Fields parts(1);
    for (const char c : text) c == separator ? void(parts.emplace_back()) : parts.back().push_back(c);
    return parts;
}

std::optional<uint32_t> to_id(const std::string& text) {
    uint32_t id = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), id);
    if (error != std::errc() || end != text.data() + text.size() || id > INT32_MAX) return std::nullopt;
    return id;
}

std::vector<Fields> read_accounts(const char* path) {
    std::vector<Fields> accounts;
    for (const std::string& line : split_at(read_text(path), '\n')) {
        Fields fields = split_at(line, ':');
        fields.resize(6);
        if (to_id(fields[2]) && !line.starts_with('#')) accounts.push_back(std::move(fields));
    }
    return accounts;
}

// A number needs no entry in the file.
std::optional<Fields> find_account(const char* path, const std::string& name, std::string& error) {
    const auto id = to_id(name);
    for (Fields& account : read_accounts(path))
        if (id ? to_id(account[2]) == id : account[0] == name) return std::move(account);
    if (id) return Fields{"", "", name, "", "", ""};
    error = "user: \"" + name + "\" is not in the image's " + path +
            "; use a name from that file, or a numeric ID";
    return std::nullopt;
}

Identity find_identity(const std::string& text) {
    Fields names = split_at(text, ':');
    names.resize(2);
    Identity found;
    const auto user = find_account("/etc/passwd", names[0].empty() ? "0" : names[0], found.error);
    if (!user) return found;
    found.uid = *to_id((*user)[2]);
    found.gid = to_id((*user)[3]).value_or(0);
    if (!(*user)[5].empty()) found.home = (*user)[5];
    if (!names[1].empty()) {
        if (const auto group = find_account("/etc/group", names[1], found.error))
            found.gid = *to_id((*group)[2]);
    } else if (!(*user)[0].empty()) {
        for (const Fields& group : read_accounts("/etc/group"))
            if (std::ranges::count(split_at(group[3], ','), (*user)[0]) > 0)
                found.groups.push_back(*to_id(group[2]));
    }
    if (std::ranges::count(found.groups, found.gid) == 0) found.groups.push_back(found.gid);
    return found;
}

// Sets the child's three descriptors in `stdio`, and the other ends in `process`.
bool open_streams(Input input, int (&stdio)[3], Process& process) {
    if (input == Input::Terminal) {
        int master = -1;
        if (::openpty(&master, &stdio[0], nullptr, nullptr, nullptr) != 0) return false;
        ::fcntl(master, F_SETFD, FD_CLOEXEC);
        ::fcntl(stdio[0], F_SETFD, FD_CLOEXEC);
        for (const int fd : {1, 2}) stdio[fd] = ::fcntl(stdio[0], F_DUPFD_CLOEXEC, 0);
        process.input = ::fcntl(master, F_DUPFD_CLOEXEC, 0);
        process.output[0] = master;
        return true;
    }
    if (input == Input::None) stdio[0] = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
    for (int fd = input == Input::None ? 1 : 0; fd < 3; ++fd) {
        int ends[2];
        if (::pipe2(ends, O_CLOEXEC) != 0) return false;
        stdio[fd] = ends[fd == 0 ? 0 : 1];
        (fd == 0 ? process.input : process.output[fd - 1]) = ends[fd == 0 ? 1 : 0];
    }
    return true;
}

// Returns only on errors, with the step that failed.
std::string become(const std::vector<std::string>& command, const ProcessSettings& settings,
                   const Identity& user, const int (&stdio)[3], bool terminal) {
    sigset_t none;
    sigemptyset(&none);
    ::sigprocmask(SIG_SETMASK, &none, nullptr);
    ::setsid();
    for (int fd = 0; fd < 3; ++fd) {
        ::dup2(stdio[fd], fd);
        // Lets the user reopen the stream as /dev/stdout.
        if ((fd > 0 || terminal) && ::fchown(fd, user.uid, user.gid) != 0) return "chown the output";
    }
    if (terminal) ::ioctl(0, TIOCSCTTY, 0);
    const rlimit files{65'536, 1'048'576};
    ::setrlimit(RLIMIT_NOFILE, &files);
    if (::chdir(settings.work_dir.c_str()) != 0) return "work_dir " + settings.work_dir;
    if (::setgroups(user.groups.size(), user.groups.data()) != 0 || ::setgid(user.gid) != 0 ||
        ::setuid(user.uid) != 0)
        return "change the user";
    ::clearenv();
    for (const std::string& entry : settings.env) ::putenv(const_cast<char*>(entry.c_str()));
    ::setenv("HOME", user.home.c_str(), 0);
    if (terminal) ::setenv("TERM", "xterm", 0);
    std::vector<char*> argv;
    for (const std::string& word : command) argv.push_back(const_cast<char*>(word.c_str()));
    argv.push_back(nullptr);
    ::execvp(argv[0], argv.data());
    return "failed to start command \"" + command[0] + "\"";
}

}  // namespace

void add_accounts(std::string_view payload) {
    const Fields parts = split_at(std::string(payload), '\0');
    const auto known = read_accounts(parts[0].c_str());
    const std::string before = read_text(parts[0]);
    std::string text = before.empty() || before.ends_with('\n') ? "" : "\n";
    for (const std::string& line : split_at(parts.back(), '\n')) {
        const auto has_its_id = [&](const Fields& account) { return account[2] == split_at(line, ':')[2]; };
        if (!line.empty() && std::ranges::none_of(known, has_its_id)) text += line + "\n";
    }
    const int file = ::open(parts[0].c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
    // The task's own read-only file may be mounted there.
    [[maybe_unused]] const ssize_t written = ::write(file, text.data(), text.size());
    ::close(file);
}

Process spawn(const std::vector<std::string>& command, const ProcessSettings& settings, Input input) {
    Process process;
    process.exit_code = kExitCannotRun;
    const Identity user = find_identity(settings.user);
    process.error = command.empty() ? "the command is empty" : user.error;
    if (!process.error.empty()) return process;

    int stdio[3] = {-1, -1, -1}, report[2] = {-1, -1};
    const bool ready = open_streams(input, stdio, process) && ::pipe2(report, O_CLOEXEC) == 0;
    const pid_t pid = ready ? ::fork() : -1;
    if (pid == 0) {
        const std::string step = become(command, settings, user, stdio, input == Input::Terminal);
        const int32_t code = errno == ENOENT ? kExitNotFound : kExitCannotRun;
        const std::string failure = pack(code, errno_text(step.substr(0, 500)));
        ::_exit(::write(report[1], failure.data(), failure.size()) > 0 ? code : kExitCannotRun);
    }
    if (pid < 0) process.error = errno_text("failed to start command");
    for (const int fd : {stdio[0], stdio[1], stdio[2], report[1]}) ::close(fd);
    char buffer[1024];
    if (const ssize_t size = ::read(report[0], buffer, sizeof buffer); size > 0) {
        std::string_view failure(buffer, static_cast<size_t>(size));
        process.exit_code = take<int32_t>(failure).value_or(kExitCannotRun);
        process.error = failure;
    }
    ::close(report[0]);
    for (const int fd : {process.input, process.output[0], process.output[1]})
        ::fcntl(fd, F_SETFL, O_NONBLOCK);
    if (process.error.empty()) process.pid = pid;
    return process;
}

}  // namespace drover::microvm::guest
