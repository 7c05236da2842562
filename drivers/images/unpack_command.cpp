// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/unpack_command.h"

#include <fcntl.h>
#include <iconv.h>
#include <linux/capability.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <csignal>

#include "base/files.h"
#include "base/hex.h"
#include "base/strings.h"
#include "crypto/digest.h"
#include "drivers/images/decompress.h"
#include "drivers/images/image.h"
#include "drivers/images/layer.h"
#include "drivers/images/limits.h"

namespace drover::drivers::images {
namespace {

constexpr int kInputFd = 3;
constexpr uint32_t kFileCapabilities =
    1u << CAP_CHOWN | 1u << CAP_DAC_OVERRIDE | 1u << CAP_FOWNER | 1u << CAP_FSETID | 1u << CAP_SETFCAP;

// Skips exit handlers, which expect the host's file system.
[[noreturn]] void exit_with(const Status& status) {
    if (status) ::_exit(0);
    static_cast<void>(write_all(STDERR_FILENO, status.error().message() + "\n"));
    ::_exit(status.error().system_errno() == ENOSPC ? kDiskFullExitCode : 1);
}

Status keep_capabilities(uint32_t kept) {
    __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
    __user_cap_data_struct sets[2] = {{kept, kept, 0}, {}};
    if (::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || ::syscall(SYS_capset, &header, sets) != 0)
        return Error::from_errno("drop capabilities");
    return {};
}

// Uses no overlay, because that can mark new directories as opaque, which would hide the lower layers' files.
Result<std::string> mount_alone(const std::string& dir) {
    std::string root = writable_layer(dir);
    DROVER_CHECK(make_dirs(root, 0755));
    if (::mount(root.c_str(), root.c_str(), nullptr, MS_BIND, nullptr) != 0)
        return Error::from_errno("mount " + root);
    return root;
}

// Makes the new layer this process's root, on top of `lower` unless that is null. The mount disappears with
// the process.
Status enter_sandbox(const std::string& dir, const Image* lower) {
    const rlimit no_core{0, 0};
    ::setrlimit(RLIMIT_CORE, &no_core);
#ifndef DROVER_SANITIZED  // sanitizers map terabytes
    const rlimit memory{kUnpackMemoryBytes, kUnpackMemoryBytes};
    ::setrlimit(RLIMIT_DATA, &memory);
#endif
    // glibc reads its iconv configuration on first use, and must not take it from the image.
    static_cast<void>(::iconv_open("ASCII", "UTF-8"));
    if (::unshare(CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWNET | CLONE_NEWIPC) != 0 ||
        ::mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr) != 0)
        return Error::from_errno("create namespaces");
    DROVER_TRY(const std::string root, lower ? mount_overlay(*lower, dir) : mount_alone(dir));
    // MS_NOEXEC also prevents loading a shared library from the image.
    constexpr unsigned long kFlags = MS_REMOUNT | MS_BIND | MS_NOEXEC | MS_NODEV | MS_NOSUID;
    if (::mount(nullptr, root.c_str(), nullptr, kFlags, nullptr) != 0 || ::chroot(root.c_str()) != 0 ||
        ::chdir("/") != 0)
        return Error::from_errno("enter " + root);
    return keep_capabilities(kFileCapabilities);
}

// Decompresses the input into the hasher and, if it is valid, into `output`.
Status decompress(crypto::Hasher& hasher, UniqueFd output) {
    DROVER_CHECK(keep_capabilities(0));
    uint64_t total = 0;
    return decompress_file(kInputFd, [&](std::string_view bytes) -> Status {
        total += bytes.size();
        if (total > kLayerBytesMax)
            return make_error(Code::ResourceExhausted, "it expands to more than {} GiB",
                              kLayerBytesMax >> 30);
        hasher.update(bytes);
        return output ? write_all(output.get(), bytes) : Status();
    });
}

Status extract(int tar_fd, const UniqueFd& journal) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    ::close(STDOUT_FILENO);
    ::close(kInputFd);
    DROVER_CHECK(journal ? extract_alone(tar_fd, journal.get()) : apply_layer(tar_fd));
    // The digest also covers the padding after the archive's end.
    for (char padding[16 << 10]; ::read(tar_fd, padding, sizeof padding) > 0;) {
    }
    return {};
}

// Extracts in a child process, alone in its PID namespace, so that an exploit of the tar parser cannot forge
// the digest under which other jobs will find the layer.
Status decompress_and_extract(crypto::Hasher& hasher, const UniqueFd& journal) {
    int ends[2];
    if (::pipe(ends) != 0) return Error::from_errno("pipe");
    ::fcntl(ends[1], F_SETPIPE_SZ, 1 << 20);
    const pid_t child = ::fork();
    if (child < 0) return Error::from_errno("fork");
    ::close(ends[child == 0 ? 1 : 0]);
    if (child == 0) exit_with(extract(ends[0], journal));

    std::signal(SIGPIPE, SIG_IGN);
    Status sent = decompress(hasher, UniqueFd(ends[1]));
    int status = 0;
    if (::waitpid(child, &status, 0) < 0) return Error::from_errno("waitpid");
    if (WIFSIGNALED(status)) ::_exit(128 + WTERMSIG(status));
    if (status != 0 && (sent || sent.error().system_errno() == EPIPE))
        ::_exit(WEXITSTATUS(status));  // it has printed its error
    return sent;
}

Status unpack_input(std::string_view mode, const std::string& dir, const Image& lower) {
    auto hasher = crypto::Hasher::sha256();  // reads OpenSSL's configuration, so it precedes the sandbox
    UniqueFd file;
    if (mode == "file" || mode == "alone") {
        file.reset(::open((dir + "/file").c_str(), O_WRONLY | O_CREAT | O_EXCL, 0600));
        if (!file) return Error::from_errno("create a file in " + dir);
    }
    DROVER_CHECK(enter_sandbox(dir, mode == "alone" ? nullptr : &lower));
    if (mode == "whiteouts") return apply_whiteouts(kInputFd);
    DROVER_CHECK(mode == "layer" || mode == "alone" ? decompress_and_extract(hasher, file)
                                                    : decompress(hasher, std::move(file)));
    return write_all(STDOUT_FILENO, hex(hasher.finish()));
}

}  // namespace

std::optional<int> run_unpack_command(int argc, char** argv) {
    const std::vector<std::string> words(argv, argv + argc);
    if (argc < 2 || words[1] != "unpack") return std::nullopt;
    const std::vector<std::string> modes{"digest", "file", "layer", "alone", "whiteouts"};
    if (argc >= 4 && std::ranges::count(modes, words[2]) > 0)
        exit_with(unpack_input(words[2], words[3], {.layers = {words.begin() + 4, words.end()}}));
    fmt::print(stderr, "usage: {} unpack {} DIR [LOWER...]\n", words[0], join(modes, "|"));
    return 2;
}

}  // namespace drover::drivers::images
