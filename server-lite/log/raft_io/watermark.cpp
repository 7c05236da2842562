// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/raft_io/watermark.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <array>
#include <bit>
#include <sstream>

#include "base/files.h"
#include "base/sys/proc.h"
#include "server-lite/log/raft_io/snapshot_file.h"

namespace drover::server::raft {
namespace {

// A clean shutdown writes this value to the watermark file in place of the host's boot ID.
constexpr uint64_t kClosedCleanly = 0;
constexpr uint64_t kUnknownBoot = 1;
constexpr uint64_t kWatermarkBytesMax = 1u << 20;

uint64_t current_boot() {
    std::array<uint8_t, 16> id{};
    if (!sys::read_boot_id(id.data())) return kUnknownBoot;
    return std::bit_cast<std::array<uint64_t, 2>>(id)[0];
}

// Returns a number that identifies the file: a rename keeps it, but a copy gets another. Uses the birth time
// if available, because inode numbers are reused.
Result<uint64_t> file_identity(const std::string& path) {
    struct statx info {};
    if (::statx(AT_FDCWD, path.c_str(), 0, STATX_BTIME | STATX_INO, &info) != 0)
        return Error::from_errno(fmt::format("stat {}", path));
    if ((info.stx_mask & STATX_BTIME) == 0) return uint64_t{info.stx_ino};
    return static_cast<uint64_t>(info.stx_btime.tv_sec) * 1'000'000'000 + info.stx_btime.tv_nsec;
}

std::string encode_watermark(const Watermark& mark, uint64_t identity, uint64_t boot) {
    const auto line = fmt::format("{:020} {:d} {:020} {:020} {:020} {:d} {:d} {:020} {:020}", mark.term,
                                  mark.voted, mark.last_index, mark.last_term, mark.applied, mark.exact,
                                  mark.recovering, identity, boot);
    return fmt::format("{} {:010}\n", line, crc32(line));
}

}  // namespace

WatermarkFile::WatermarkFile(std::string path) : path_(std::move(path)), boot_(current_boot()) {}

WatermarkFile::~WatermarkFile() {
    // If this write fails, the next start just assumes an unclean shutdown.
    if (written_) (void)overwrite(*written_, kClosedCleanly, true);
}

Result<std::optional<Watermark>> WatermarkFile::read() const {
    if (!path_exists(path_)) return std::optional<Watermark>();
    DROVER_TRY(const auto text, read_file(path_, kWatermarkBytesMax));
    if (text.empty()) return std::optional<Watermark>();  // the server crashed before writing the file
    Watermark mark;
    uint64_t identity = 0, boot = 0;
    std::istringstream fields(text);
    fields >> mark.term >> mark.voted >> mark.last_index >> mark.last_term >> mark.applied >> mark.exact >>
        mark.recovering >> identity >> boot;
    if (!text.starts_with(encode_watermark(mark, identity, boot)))
        return std::optional(Watermark{.recovering = true});
    DROVER_TRY(const auto actual, file_identity(path_));
    if (identity != actual) mark.recovering = true;
    if (boot != kClosedCleanly && (boot != boot_ || boot == kUnknownBoot)) mark.exact = false;
    return std::optional(mark);
}

Status WatermarkFile::write(const Watermark& mark) {
    if (written_ == mark) return {};
    if (!written_) {
        if (!path_exists(path_)) DROVER_CHECK(write_file_durable(path_, ""));
        DROVER_TRY(identity_, file_identity(path_));
        fd_.reset(::open(path_.c_str(), O_WRONLY | O_CLOEXEC));
        if (!fd_) return Error::from_errno(fmt::format("open {}", path_));
    }
    const bool progress =
        written_ && mark.last_index >= written_->last_index && mark.recovering == written_->recovering;
    DROVER_CHECK(overwrite(mark, boot_, !progress));
    written_ = mark;
    return {};
}

Status WatermarkFile::overwrite(const Watermark& mark, uint64_t boot, bool durable) const {
    const auto line = encode_watermark(mark, identity_, boot);
    if (::pwrite(fd_.get(), line.data(), line.size(), 0) != static_cast<ssize_t>(line.size()) ||
        (durable && ::fdatasync(fd_.get()) != 0))
        return Error::from_errno(fmt::format("write {}", path_));
    return {};
}

// Errors are ignored: this sync only limits how far the watermark lags behind the log after a power failure.
void WatermarkFile::sync() const {
    const UniqueFd fd(::open(path_.c_str(), O_WRONLY | O_CLOEXEC));
    if (fd) (void)::fdatasync(fd.get());
}

}  // namespace drover::server::raft
