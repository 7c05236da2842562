// SPDX-License-Identifier: Apache-2.0
// Starts a hypervisor in namespaces of its own. Its mounts are private, so they end with it.
#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <sys/wait.h>

#include <csignal>

#include "drivers/microvm/backend.h"
#include "drivers/microvm/system.h"

namespace drover::microvm {
namespace {

// A PID has at most 22 bits, so these IDs end where those of the oci driver's user namespaces begin.
constexpr uint32_t kFirstUserId = 0x6fc0'0000;

Error enter_jail(const Jail& jail, int console, bool in_host_network) {
    sigset_t none;
    sigemptyset(&none);
    ::sigprocmask(SIG_SETMASK, &none, nullptr);
    ::umask(022);
    const UniqueFd null(::open("/dev/null", O_RDONLY | O_CLOEXEC));
    if (::dup2(null.get(), 0) < 0 || ::dup2(console, 1) < 0 || ::dup2(console, 2) < 0)
        return Error::from_errno("redirect the console");
    if (::unshare(CLONE_NEWNS | CLONE_NEWIPC | CLONE_NEWUTS | (in_host_network ? CLONE_NEWNET : 0)) != 0 ||
        ::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0)
        return Error::from_errno("create namespaces");
    // The task's memory limit bounds what the hypervisor can write here.
    if (::mount("jail", jail.dir.c_str(), "tmpfs", MS_NOSUID, "mode=755") != 0)
        return Error::from_errno("mount " + jail.dir);
    return backend_named(jail.machine.backend).exec(jail);
}

// Forks a child that is the first process of a new PID namespace. Later children are in this one's again.
pid_t fork_into_pid_namespace() {
    const UniqueFd own(::open("/proc/self/ns/pid", O_RDONLY | O_CLOEXEC));
    if (!own || ::unshare(CLONE_NEWPID) != 0) return -1;
    const pid_t pid = ::fork();
    if (pid > 0) ::setns(own.get(), CLONE_NEWPID);
    return pid;
}

}  // namespace

const Backend& backend_named(std::string_view name) {
    return name == kFirecracker ? firecracker_backend() : qemu_backend();
}

Status bind_into_jail(const std::string& source, const std::string& target, bool read_only) {
    struct stat info {};
    struct statvfs source_mount {};
    if (::stat(source.c_str(), &info) != 0 || ::statvfs(source.c_str(), &source_mount) != 0)
        return Error::from_errno(source);
    const unsigned long flags = MS_BIND | MS_REMOUNT | MS_NOSUID | MS_NODEV | (read_only ? MS_RDONLY : 0) |
                                ((source_mount.f_flag & ST_NOEXEC) != 0 ? MS_NOEXEC : 0);
    if ((S_ISDIR(info.st_mode) ? ::mkdir(target.c_str(), 0755) : ::mknod(target.c_str(), S_IFREG, 0)) != 0 ||
        ::mount(source.c_str(), target.c_str(), nullptr, MS_BIND, nullptr) != 0 ||
        ::mount(nullptr, target.c_str(), nullptr, flags, nullptr) != 0)
        return Error::from_errno("mount " + source + " in the jail");
    return {};
}

Error exec_program(const std::vector<std::string>& argv) {
    std::vector<char*> words;
    words.reserve(argv.size() + 1);
    for (const std::string& word : argv) words.push_back(const_cast<char*>(word.c_str()));
    words.push_back(nullptr);
    ::execve(words[0], words.data(), &words.back());
    return Error::from_errno("execute " + argv[0]);
}

Status Jail::populate(const std::string& root, const std::string& socket_name) const {
    DROVER_CHECK(create_dir(root));
    if (::chmod(root.c_str(), 0755) != 0) return Error::from_errno("chmod " + root);
    DROVER_CHECK(bind_into_jail(machine.kernel, root + "/kernel", true));
    DROVER_CHECK(bind_into_jail(machine.initrd, root + "/initrd", true));
    std::vector<std::string> owned = {root + "/" + socket_name};
    if (!machine.root_disk.empty()) {
        DROVER_CHECK(bind_into_jail(machine.root_disk, root + "/root.img", true));
        DROVER_CHECK(bind_into_jail(machine.scratch_disk, owned.emplace_back(root + "/scratch.img"), false));
    }
    DROVER_CHECK(listen_at(listener, root, socket_name));
    for (const std::string& path : owned)
        if (::chown(path.c_str(), uid, uid) != 0) return Error::from_errno("chown " + path);
    return {};
}

uint32_t Hypervisor::user_id() {
    return kFirstUserId + static_cast<uint32_t>(::getpid());
}

Status Hypervisor::start(const Launch& launch, const std::string& mac) {
    listener.reset(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    int output[2], report[2];
    if (!listener || ::pipe2(output, O_CLOEXEC) != 0 || ::pipe2(report, O_CLOEXEC) != 0)
        return Error::from_errno("create the hypervisor's descriptors");
    const Jail jail{*launch.machine, launch.dir + "/jail", user_id(), mac.empty() ? "" : launch.tap, mac,
                    listener.get()};
    DROVER_CHECK(create_dir(jail.dir));
    pid_ = fork_into_pid_namespace();
    if (pid_ < 0) return Error::from_errno("start the hypervisor in a PID namespace");
    if (pid_ == 0) {
        static_cast<void>(write_fully(report[1], enter_jail(jail, output[1], launch.tap.empty()).message()));
        ::_exit(1);
    }
    ::close(output[1]);
    ::close(report[1]);
    console.reset(output[0]);
    ::fcntl(output[0], F_SETFL, O_NONBLOCK);
    char failure[1000];
    const ssize_t size = ::read(UniqueFd(report[0]).get(), failure, sizeof failure);
    if (size > 0) return Error(Code::Internal, std::string(failure, static_cast<size_t>(size)));
    return {};
}

int Hypervisor::stop() {
    int status = 0;
    if (pid_ <= 0) return status;
    ::kill(pid_, SIGKILL);
    ::waitpid(std::exchange(pid_, -1), &status, 0);
    return status;
}

}  // namespace drover::microvm
