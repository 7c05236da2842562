// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/browser.h"

#include <fcntl.h>
#include <spawn.h>
#include <unistd.h>

#include "base/search_path.h"

namespace drover::cli {

Status open_in_browser(const std::string& url) {
    if (!url.starts_with("http"))
        return Error(Code::InvalidArgument, "the agent's address is not an HTTP URL");
    auto program = find_program("xdg-open");
    if (!program) return Error(Code::NotFound, "xdg-open is not installed");
    std::string argument = url;
    char* const argv[] = {program->data(), argument.data(), nullptr};
    // The browser must neither hold this command's pipes open nor receive its Ctrl-C.
    posix_spawn_file_actions_t files;
    ::posix_spawn_file_actions_init(&files);
    for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO})
        ::posix_spawn_file_actions_addopen(&files, fd, "/dev/null", O_RDWR, 0);
    posix_spawnattr_t attributes;
    ::posix_spawnattr_init(&attributes);
    ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
    pid_t pid = 0;
    const int error = ::posix_spawn(&pid, argv[0], &files, &attributes, argv, environ);
    ::posix_spawnattr_destroy(&attributes);
    ::posix_spawn_file_actions_destroy(&files);
    if (error != 0) return Error::from_errno(*program, error);
    return {};
}

}  // namespace drover::cli
