// SPDX-License-Identifier: Apache-2.0
#include "tests/conformance/dockerd.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/files.h"
#include "base/launch.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "drivers/container/container_spec.h"
#include "drivers/docker/engine.h"

namespace drover::conformance {

Dockerd& Dockerd::get() {
    static Dockerd dockerd;
    return dockerd;
}

static std::string support_dir() {
    const char* source = std::getenv("DROVER_SOURCE_DIR");
    return std::string(source ? source : ".") + "/tests/support";
}

Status write_test_image(const std::string& path) {
    constexpr char kScript[] =
        "import sys; sys.path.insert(0, sys.argv[1]); import image_builder;"
        "open(sys.argv[3], 'wb').write(image_builder.busybox_image().archive(sys.argv[2]))";
    static std::string archive;
    if (!archive.empty()) return write_file(path, archive);
    DROVER_TRY(const auto built,
               run_command({"/usr/bin/env", "python3", "-c", kScript, support_dir(), kTestImage, path},
                           {.timeout_ns = kMinute}));
    if (built.exit_code != 0) return Error(Code::Internal, built.both());
    DROVER_TRY(archive, read_file(path));
    return {};
}

Dockerd::Dockerd() {
    const std::string script = support_dir() + "/dockerd.py";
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
