// SPDX-License-Identifier: Apache-2.0
// The helper runs LXC's commands on the host (see helper.h). LXC runs it again inside the container, as
// PID 1 and before each command.
#include "helper.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <vector>

namespace lxc {
namespace {

using Args = std::vector<std::string>;

constexpr int kReportFd = 3;  // the task's socket to the launcher
constexpr rlim_t kLogBytesMax = 1 << 20;
const std::string kHelperInContainer = std::string("/") + kHelperMount;

int error_fd = STDERR_FILENO;

[[noreturn]] void fail(const std::string& message) {
    ::dprintf(error_fd, "%s\n", message.c_str());
    ::_exit(127);
}

// Returns the result of a system call, or exits with "<action> <object>: <error>".
int check(long result, const char* action, const std::string& object = "") {
    if (result >= 0) return static_cast<int>(result);
    const char* reason = std::strerror(errno);
    fail(action + (object.empty() ? "" : " " + object) + ": " + reason);
}

std::string setting(const char* variable) {
    const char* value = std::getenv(variable);
    if (!value) fail(std::string(variable) + " is not set; only the lxc driver can run this program");
    return value;
}

void exec(Args args) {
    std::vector<char*> argv;
    for (std::string& arg : args) argv.push_back(arg.data());
    argv.push_back(nullptr);
    check(::execvp(argv[0], argv.data()), "run", args[0]);
}

// Runs a function in a child process, and exits if the child fails.
void run_child(const std::string& name, const auto& function) {
    const pid_t pid = check(::fork(), "fork");
    if (pid == 0) {
        function();
        ::_exit(0);
    }
    int status = 0;
    check(::waitpid(pid, &status, 0), "wait for", name);
    if (WIFSIGNALED(status)) fail(name + " was killed; the task's memory limit may be too low");
    if (status != 0) fail(name + " failed");
}

// Inside the container.

[[noreturn]] void run_init() {
    std::signal(SIGCHLD, SIG_IGN);  // The kernel then reaps orphans.
    for (;;) ::pause();
}

// Executes a command with the task's environment and working directory.
void run_command(const Args& command) {
    const std::string work_dir = setting(kWorkDirVariable);
    check(::chdir(work_dir.c_str()), "enter work_dir", work_dir);
    char** kept = environ;
    for (char** entry = environ; *entry; ++entry)
        if (std::string_view(*entry).starts_with(kTaskEnvPrefix))
            *kept++ = *entry + std::strlen(kTaskEnvPrefix);
    *kept = nullptr;
    check(::close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_CLOEXEC), "close descriptors");
    exec(command);
}

// [task]
void run_task(const Args& command) {
    error_fd = kReportFd;
    // After fork(), the container's init would inherit the task. CLONE_PARENT makes it a child of lxc-attach
    // instead. lxc-attach exits with this process, and the shim inherits the task.
    if (check(::syscall(SYS_clone, CLONE_PARENT | SIGCHLD, 0L, 0L, 0L, 0L), "clone") != 0) return;
    check(::write(kReportFd, "+", 1), "report the PID");  // The kernel attaches the PID to the message.
    check(::setsid(), "create a session");
    run_command(command);
}
// [/task]

// On the host.

void exec_lxc(const char* program, Args args) {
    args.insert(args.begin(),
                {program, "--lxcpath", setting(kPathVariable), "--name", setting(kNameVariable)});
    exec(std::move(args));
}

// Runs `helper MODE COMMAND...` in the container, with the task's user and restrictions.
void attach(const char* mode, Args command) {
    command.insert(command.begin(), {"--logfile", kLogFile, "--keep-env", "--uid", setting(kUidVariable),
                                     "--gid", setting(kGidVariable), "--", kHelperInContainer, mode});
    exec_lxc("lxc-attach", std::move(command));
}

// Starts the container with an idle init, and returns init's PID.
pid_t start_container() {
    run_child("lxc-start", [] {
        const rlimit log_limit{kLogBytesMax, kLogBytesMax};
        check(::setrlimit(RLIMIT_FSIZE, &log_limit), "limit the size of", kLogFile);
        exec_lxc("lxc-start",
                 {"--daemon", "--quiet", "--logfile", kLogFile, "--", kHelperInContainer, "init"});
    });
    int output[2];
    check(::pipe2(output, O_CLOEXEC | O_NONBLOCK), "create a pipe");
    run_child("lxc-info", [&] {
        check(::dup2(output[1], STDOUT_FILENO), "redirect output");
        exec_lxc("lxc-info", {"--logfile", kLogFile, "--pid", "--no-humanize"});
    });
    char pid[32] = {};
    if (::read(output[0], pid, sizeof pid - 1) <= 0) fail("the container stopped before the task started");
    return std::atoi(pid);
}

struct Attachment {
    std::string kind, host_path, task_path;
    struct stat source = {};
    int tree = -1;  // for a bind mount, a detached copy of the source
};

void open_source(Attachment& item) {
    // The driver has resolved every trusted link in this path, so any other was planted by a task.
    open_how how{.flags = O_PATH | O_CLOEXEC, .mode = 0, .resolve = RESOLVE_NO_SYMLINKS};
    const int fd = check(::syscall(SYS_openat2, AT_FDCWD, item.host_path.c_str(), &how, sizeof how), "open",
                         item.host_path);
    check(::fstat(fd, &item.source), "stat", item.host_path);
    if (item.kind != "device") {
        constexpr unsigned kWholeTree = AT_EMPTY_PATH | AT_RECURSIVE;
        item.tree =
            check(::syscall(SYS_open_tree, fd, "", OPEN_TREE_CLONE | kWholeTree), "bind", item.host_path);
        mount_attr options{};
        options.attr_set = MOUNT_ATTR_NOSUID | (item.kind.starts_with("ro") ? MOUNT_ATTR_RDONLY : 0);
        options.propagation = item.kind.ends_with(",slave") ? MS_SLAVE : MS_PRIVATE;
        check(::syscall(SYS_mount_setattr, item.tree, "", kWholeTree, &options, sizeof options), "restrict",
              item.host_path);
    }
    ::close(fd);
}

// Creates a file or directory and its parents, unless it exists.
void create_node(const std::string& path, mode_t mode, dev_t device = 0) {
    if (::access(path.c_str(), F_OK) == 0) return;
    if (const size_t slash = path.rfind('/'); slash != 0) create_node(path.substr(0, slash), S_IFDIR | 0755);
    const int result = S_ISDIR(mode) ? ::mkdir(path.c_str(), mode) : ::mknod(path.c_str(), mode, device);
    if (result < 0 && errno != EEXIST) check(result, "create", path);
}

void add_device(const Attachment& item) {
    ::unlink(item.task_path.c_str());
    // The cgroup, not the file's mode, decides whether the task may read or write the device.
    create_node(item.task_path, (item.source.st_mode & S_IFMT) | 0666, item.source.st_rdev);
}

void add_mount(const Attachment& item) {
    create_node(item.task_path, S_ISDIR(item.source.st_mode) ? S_IFDIR | 0755 : S_IFREG | 0644);
    check(::syscall(SYS_move_mount, item.tree, "", AT_FDCWD, item.task_path.c_str(),
                    MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_SYMLINKS),
          "mount", item.task_path);
}

// [mounts]
void add_attachments(pid_t init, std::vector<Attachment>& items) {
    for (Attachment& item : items) open_source(item);
    const std::string path = "/proc/" + std::to_string(init) + "/ns/mnt";
    check(::setns(check(::open(path.c_str(), O_RDONLY), "open", path), CLONE_NEWNS), "enter", path);
    // From here on, ".." and symbolic links resolve inside the container.
    ::umask(0);
    for (const Attachment& item : items) item.kind == "device" ? add_device(item) : add_mount(item);
}
// [/mounts]

// Starts the task, and returns its PID on the host once it has executed the command.
pid_t start_task(const Args& command) {
    int sockets[2];
    const int on = 1;
    check(::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets), "create a socket");
    check(::setsockopt(sockets[0], SOL_SOCKET, SO_PASSCRED, &on, sizeof on), "request credentials");
    run_child("lxc-attach", [&] {
        error_fd = STDERR_FILENO;  // The next line replaces the error file's descriptor.
        check(::dup2(sockets[1], kReportFd), "pass a socket");
        attach("task", command);
    });
    ::close(sockets[1]);

    alignas(cmsghdr) char control[CMSG_SPACE(sizeof(ucred))];
    msghdr message{};
    message.msg_control = control;
    message.msg_controllen = sizeof control;
    check(::recvmsg(sockets[0], &message, 0), "receive the task's PID");
    const cmsghdr* header = CMSG_FIRSTHDR(&message);
    if (!header || header->cmsg_type != SCM_CREDENTIALS) fail("the task exited before it reported its PID");
    ucred sender;
    std::memcpy(&sender, CMSG_DATA(header), sizeof sender);

    // A successful exec closes the socket.
    char error[512] = {};
    if (check(::read(sockets[0], error, sizeof error - 1), "wait for the task") > 0) fail(error);
    return sender.pid;
}

int create_file(const char* name) {
    return check(::open(name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600), "create", name);
}

void launch(const Args& args) {
    error_fd = create_file(kErrorFile);
    std::vector<Attachment> items;
    auto arg = args.begin();
    for (; args.end() - arg > 3 && *arg != "--"; arg += 3) items.push_back({arg[0], arg[1], arg[2]});
    const Args command(arg + 1, args.end());

    // [launch]
    const pid_t init = start_container();
    run_child("mounting", [&] { add_attachments(init, items); });
    const pid_t task = start_task(command);
    check(::dprintf(create_file(kPidFile), "%d\n", task), "write", kPidFile);
    // [/launch]
}

}  // namespace
}  // namespace lxc

int main(int argc, char** argv) {
    const std::string mode = argc > 1 ? argv[1] : "";
    if (mode == "init") lxc::run_init();
    if (argc < 3) lxc::fail("expected a mode and a command; only the lxc driver can run this program");
    const lxc::Args args(argv + 2, argv + argc);
    if (mode == "launch")
        lxc::launch(args);
    else if (mode == "exec")
        lxc::attach("command", args);
    else if (mode == "task")
        lxc::run_task(args);
    else if (mode == "command")
        lxc::run_command(args);
    else
        lxc::fail("unknown mode " + mode);
}
