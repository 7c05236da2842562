// SPDX-License-Identifier: Apache-2.0
#include "tests/conformance/dockerd.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/launch.h"
#include "base/strings.h"
#include "drivers/container/container_spec.h"
#include "drivers/docker/engine.h"

namespace drover::conformance {

Dockerd& Dockerd::get() {
    static Dockerd dockerd;
    return dockerd;
}

Dockerd::Dockerd() {
    const char* source = std::getenv("DROVER_SOURCE_DIR");
    const std::string script = std::string(source ? source : ".") + "/tests/support/dockerd.py";
    int in[2], out[2];
    if (::pipe2(in, O_CLOEXEC) != 0 || ::pipe2(out, O_CLOEXEC) != 0) ::abort();
    const auto child = launch({.argv = {"python3", script}, .descriptors = {in[0], out[1], 2}});
    if (child) pid_ = child->pid;
    ::close(in[0]);
    ::close(out[1]);
    stdin_ = in[1];
    std::string line;
    for (char c; ::read(out[0], &c, 1) == 1 && c != '\n';) line += c;
    ::close(out[0]);
    if (starts_with(line, "/"))
        socket_ = line;
    else
        missing_ = line.empty() ? script + " failed" : line;
}

Dockerd::~Dockerd() {
    ::close(stdin_);
    if (pid_ > 0) ::waitpid(pid_, nullptr, 0);
}

size_t Dockerd::containers() const {
    auto found = drivers::Engine(socket_).list({drivers::kOwnerLabel});
    return found ? found->size() : 999;
}

}  // namespace drover::conformance
