// SPDX-License-Identifier: Apache-2.0
#include "agent/logs/log_stream.h"

#include "base/files.h"

namespace drover::agent {

Status check_stream(const LogStream& stream) {
    auto text = [](const char* what, const std::string& value, size_t bytes_max) -> Status {
        if (value.empty() || value.size() > bytes_max || value.find('\0') != std::string::npos)
            return make_error(Code::InvalidArgument,
                              "log stream: {} \"{}\": expected 1 to {} bytes without NUL", what, value,
                              bytes_max);
        return {};
    };
    DROVER_CHECK(text("id", stream.id, logd::kIdBytesMax));
    DROVER_CHECK(text("fifo", stream.fifo, logd::kPathBytesMax));
    DROVER_CHECK(text("dir", stream.dir, logd::kPathBytesMax));
    DROVER_CHECK(text("name", stream.name, logd::kNameBytesMax));
    if (stream.fifo[0] != '/' || stream.dir[0] != '/')
        return make_error(Code::InvalidArgument, "log stream {}: fifo and dir must be absolute paths",
                          stream.id);
    if (stream.name[0] == '.' || stream.name.find('/') != std::string::npos)
        return make_error(Code::InvalidArgument, "log stream {}: name \"{}\" is not a plain file name",
                          stream.id, stream.name);
    if (stream.max_files == 0 || stream.max_file_bytes == 0)
        return make_error(Code::InvalidArgument,
                          "log stream {}: max_files and max_file_bytes must be at least 1", stream.id);
    return {};
}

std::string encode_stream(const LogStream& stream, const struct stat& fifo) {
    std::string strings;
    for (const std::string* part : {&stream.id, &stream.fifo, &stream.dir, &stream.name}) {
        strings += *part;
        strings += '\0';
    }
    logd::StreamHeader header{};
    header.magic = logd::kStreamMagic;
    header.version = logd::kWireVersion;
    header.bytes = static_cast<uint32_t>(sizeof header + strings.size());
    header.files_max = stream.max_files;
    header.file_bytes_max = stream.max_file_bytes;
    header.fifo_dev = fifo.st_dev;
    header.fifo_ino = fifo.st_ino;
    header.checksum = logd::stream_checksum(header, strings.data(), strings.size());
    return std::string(reinterpret_cast<const char*>(&header), sizeof header) + strings;
}

LogStream to_stream(const logd::StreamView& view) {
    return {view.id, view.fifo, view.dir, view.name, view.header.files_max, view.header.file_bytes_max};
}

Result<struct stat> make_fifo(const std::string& path) {
    constexpr mode_t kMode = 0622;
    const ExactModes exact;
    if (::mkfifo(path.c_str(), kMode) == 0) {
        if (!exact && ::chmod(path.c_str(), kMode) != 0) return Error::from_errno(fmt::format("chmod {}", path));
    } else if (errno != EEXIST) {
        return Error::from_errno(fmt::format("make FIFO {}", path));
    }
    struct stat st {};
    if (::lstat(path.c_str(), &st) != 0) return Error::from_errno(fmt::format("stat {}", path));
    if (!S_ISFIFO(st.st_mode))
        return make_error(Code::InvalidArgument, "{}: already exists and is not a FIFO", path);
    return st;
}

}  // namespace drover::agent
