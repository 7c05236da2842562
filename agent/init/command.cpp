// SPDX-License-Identifier: Apache-2.0
#include "agent/init/command.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "agent/init/processes.h"
#include "base/fd.h"

namespace drover::init {
namespace {

std::string variable(const char* name) {
    const char* value = std::getenv(name);
    return value == nullptr ? "" : value;
}

void redirect(int stream, const std::string& path, int flags) {
    if (path.empty()) return;
    for (size_t slash = 0;
         (flags & O_CREAT) != 0 && (slash = path.find('/', slash + 1)) != std::string::npos;)
        ::mkdir(path.substr(0, slash).c_str(), 0777);        // trusted path: created as the task
    const UniqueFd file(::open(path.c_str(), flags, 0666));  // trusted path: opened as the task
    if (!file || ::dup2(file.get(), stream) < 0) fail("cannot open " + path);
}

void load_environment() {
    for (const auto& [name, value] : decode_entries(read_text(secrets_path(kEnvironmentFile)))) {
        if (name == kLimitsEntry) apply_limits(value);
        if (name.starts_with('.')) continue;  // also a secret for steps, which `env` must not print
        // These may exist only on the submitter's machine.
        const bool is_directory = name == "TMPDIR" || name == "XDG_RUNTIME_DIR";
        // trusted path: checked as the task
        if (!is_directory || ::access(value.c_str(), W_OK) == 0) ::setenv(name.c_str(), value.c_str(), 1);
    }
}

}  // namespace

std::string secrets_path(const char* file) {
    return variable("NOMAD_SECRETS_DIR") + "/" + file;
}

void fail(const std::string& what) {
    constexpr int kExitNotStarted = 125;
    std::fprintf(stderr, "drover: %s: %s\n", what.c_str(), std::strerror(errno));
    ::_exit(kExitNotStarted);
}

void open_streams(Entries& settings) {
    // Steps and other indexes may write to the same file, so every write appends.
    const int flags = O_WRONLY | O_CREAT | O_APPEND | (settings.contains("append") ? 0 : O_TRUNC);
    redirect(STDOUT_FILENO, settings["output"], flags);
    if (settings["error"].empty() && !settings["output"].empty()) ::dup2(STDOUT_FILENO, STDERR_FILENO);
    redirect(STDERR_FILENO, settings["error"], flags);
    redirect(STDIN_FILENO, settings["input"], O_RDONLY);
}

void exec_command(char** argv) {
    load_environment();
    const std::string name = argv[0];
    const auto path = name.find('/') == std::string::npos ? variable("NOMAD_TASK_DIR") + "/" + name : name;
    ::execv(path.c_str(), argv);
    // trusted path: checked as the task
    if (errno == ENOENT && ::access(path.c_str(), F_OK) == 0) fail("cannot start the interpreter of " + name);
    ::execvp(argv[0], argv);
    fail("cannot start \"" + name + (errno == ENOENT ? "\": not found" : "\""));
}

}  // namespace drover::init
