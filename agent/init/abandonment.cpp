// SPDX-License-Identifier: Apache-2.0
#include "agent/init/abandonment.h"

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <string_view>

#include "agent/init/processes.h"
#include "agent/init/sockets.h"

namespace drover::init {
namespace {

using namespace std::chrono_literals;

// The Task API asks the servers about every token. So even a refusal shows that they and the agent work.
constexpr std::string_view kProbe =
    "GET /v1/status/leader HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
    "X-Nomad-Token: 00000000-0000-0000-0000-000000000000\r\n\r\n";
constexpr auto kProbeTimeout = 10s;

}  // namespace

Abandonment::Abandonment() {
    if (const char* text = std::getenv("DROVER_TTY_TIMEOUT"); text != nullptr && to_number(text) > 0)
        limit_seconds_ = to_number(text);
}

void Abandonment::note_contact() {
    heard_at_ = Clock::now();
    idle_seconds_ = 0;
    probe_.reset();
}

// A viewer sends a sign of life several times a second.
bool Abandonment::has_recent_contact() const {
    return Clock::now() - heard_at_ < 2s;
}

void Abandonment::update() {
    if (probe_) {
        std::array<char, sizeof "HTTP/1.1 200"> status{};
        const ssize_t size = ::read(probe_.get(), status.data(), status.size());
        if (size < 0 && errno == EAGAIN && Clock::now() - probed_at_ < kProbeTimeout) return;
        const std::string_view line(status.data(), status.size());
        if (line.starts_with("HTTP/1.1 200") || line.starts_with("HTTP/1.1 403")) ++idle_seconds_;
        probe_.reset();
    }
    if (has_recent_contact() || Clock::now() - probed_at_ < 990ms) return;
    probed_at_ = Clock::now();
    probe_ = connect_to("api.sock");
    if (::send(probe_.get(), kProbe.data(), kProbe.size(), MSG_NOSIGNAL) < 0) probe_.reset();
}

}  // namespace drover::init
