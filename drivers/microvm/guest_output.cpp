// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/guest_output.h"

namespace drover::microvm {
namespace {

constexpr size_t kReasonBytesMax = 500;
constexpr int32_t kSignalMax = 64;

char printable(char c) {
    return c >= ' ' && c <= '~' ? c : '?';
}

Error protocol_error(std::string_view what) {
    return make_error(Code::DataLoss, "the guest violated the channel's protocol: {}", what);
}

// Returns the rest of the last line that contains `marker`.
std::optional<std::string> line_after(const std::string& text, std::string_view marker) {
    const size_t found = text.rfind(marker);
    if (found == std::string::npos) return std::nullopt;
    const std::string rest = text.substr(found + marker.size(), kReasonBytesMax);
    return rest.substr(0, rest.find('\n'));
}

}  // namespace

Result<sdk::ExitResult> parse_exit(std::string_view payload) {
    const auto info = take<ExitInfo>(payload);
    if (!info || info->exit_code < 0 || info->exit_code > 255 || info->signal < 0 ||
        info->signal > kSignalMax)
        return protocol_error("an invalid exit status");
    sdk::ExitResult result{info->exit_code, info->signal, info->oom_killed != 0, ""};
    for (const char c : payload.substr(0, kReasonBytesMax)) result.error += printable(c);
    return result;
}

Status GuestOutput::receive(std::string_view bytes) {
    if (exit) return {};
    reader_.feed(bytes);
    while (const auto frame = reader_.next()) {
        DROVER_CHECK(handle(*frame));
        if (exit) return {};
    }
    return reader_.oversized() ? protocol_error("an oversized frame") : Status();
}

Status GuestOutput::handle(const Frame& frame) {
    if (on_file && frame.type >= Message::FileBegin && frame.type <= Message::Remove) return on_file(frame);
    if (frame.type < Message::Hello || frame.type > Message::Ack)
        return protocol_error(fmt::format("a frame of type {}", static_cast<uint32_t>(frame.type)));
    if (frame.session != 0) {
        const auto session = sessions.find(frame.session);
        if (session == sessions.end()) return {};  // its client has gone
        if (session->second.size() + sizeof(FrameHeader) + frame.payload.size() > kSessionBytesMax)
            return protocol_error("more output of a command than its window allows");
        append_frame(session->second, frame.type, 0, frame.payload);
    } else if (frame.type == Message::Stdout || frame.type == Message::Stderr) {
        if (logs[0].size() + logs[1].size() + frame.payload.size() > kWindowBytes)
            return protocol_error("more output than its window allows");
        logs[frame.type == Message::Stderr] += frame.payload;
    } else if (frame.type == Message::Exit) {
        DROVER_TRY(exit, parse_exit(frame.payload));
    } else {
        booted |= frame.type == Message::Hello;
        started |= frame.type == Message::Started;
    }
    return {};
}

void Console::append(std::string_view bytes) {
    for (const char c : bytes)
        if (c != '\r') text_ += c == '\n' ? c : printable(c);
    if (text_.size() > kBytesMax) text_.erase(0, text_.size() - kBytesMax);
}

bool Console::halted() const {
    return line_after(text_, "] reboot: Power down") || line_after(text_, "] reboot: System halted") ||
           line_after(text_, "] reboot: Power off not available");
}

sdk::ExitResult Console::failure(const std::string& otherwise) const {
    sdk::ExitResult result{kExitVmFailed, 0, false, otherwise};
    if (const auto panic = line_after(text_, "Kernel panic - not syncing: ")) {
        result.error = "the guest's kernel panicked: " + *panic;
        result.oom_killed = panic->find("of memory") != std::string::npos ||
                            panic->find("deadlocked on memory") != std::string::npos;
    } else if (const auto reason = line_after(text_, "drover-init: ")) {
        result.error = "the guest did not boot: " + *reason;
    } else if (line_after(text_, "] reboot: ")) {
        result.error = halted() ? "the guest shut down while the task was running"
                                : "the guest rebooted while the task was running";
    } else if (const size_t end = text_.find_last_not_of('\n'); end != std::string::npos) {
        const size_t begin = text_.rfind('\n', end) + 1;
        result.error += ": " + text_.substr(begin, std::min(end + 1 - begin, kReasonBytesMax));
    }
    return result;
}

}  // namespace drover::microvm
