// SPDX-License-Identifier: Apache-2.0
#include "cli/plugin/run/transcript.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/host/limits.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::cli {

Transcript::Transcript(Streams io) : io_(std::move(io)) {
    // The usual writer exits when stdout is closed, which would leave the task running.
    io_.out = [](std::string_view text) { (void)write_all(STDOUT_FILENO, text); };
}

Transcript::~Transcript() {
    drain();
    for (Source& source : sources_)
        if (!source.partial.empty()) end_line(source);
}

Status Transcript::follow(const std::string& path, std::string label) {
    if (::mkfifo(path.c_str(), 0600) != 0) return Error::from_errno("create " + path);
    UniqueFd fifo(::open(path.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC));
    if (!fifo) return Error::from_errno("open " + path);
    const std::lock_guard lock(mutex_);
    sources_.push_back({std::move(label), std::move(fifo)});
    return {};
}

void Transcript::follow(UniqueFd pipe, std::string label) {
    const std::lock_guard lock(mutex_);
    sources_.push_front({std::move(label), std::move(pipe)});
}

void Transcript::poll() {
    const std::lock_guard lock(mutex_);
    drain();
}

void Transcript::print(std::string_view label, std::string_view text) {
    const std::lock_guard lock(mutex_);
    drain();
    for (const std::string& line : split(trim(text), '\n')) write(label, line);
}

void Transcript::drain() {
    constexpr int64_t kUnfinishedLineNs = kSecond;
    for (Source& source : sources_) {
        char bytes[64 << 10];  // a pipe's default capacity
        const ssize_t count = ::read(source.fifo.get(), bytes, sizeof bytes);
        for (ssize_t i = 0; i < count; ++i) {
            if (bytes[i] != '\n') source.partial += bytes[i];
            if (bytes[i] == '\n' || source.partial.size() >= agent::kLogLineBytesMax) end_line(source);
        }
        if (count > 0)
            source.read_at_ns = mono_now();
        else if (!source.partial.empty() && mono_now() - source.read_at_ns > kUnfinishedLineNs)
            end_line(source);
    }
}

void Transcript::end_line(Source& source) {
    write(source.label, std::exchange(source.partial, {}));
}

void Transcript::write(std::string_view label, std::string_view line) {
    io_.line(fmt::format("{:13} | {}", label, line));
}

}  // namespace drover::cli
