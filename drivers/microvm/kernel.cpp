// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/kernel.h"

#include <archive.h>

#include <algorithm>
#include <map>
#include <memory>

#include "drivers/microvm/channel.h"
#include "drivers/microvm/system.h"

namespace drover::microvm {
namespace {

constexpr std::string_view kElfMagic = "\177ELF";
constexpr uint64_t kKernelBytesMax = 1024 * kMiB, kModuleBytesMax = 64 * kMiB;

// Offsets in the setup header of the x86 boot protocol.
constexpr size_t kSetupSectors = 0x1f1, kHeaderMagic = 0x202, kVersionPointer = 0x20e;
constexpr size_t kPayloadOffset = 0x248, kPayloadLength = 0x24c, kHeaderEnd = 0x250, kSectorBytes = 512;

template <class T>
size_t header_field(std::string_view image, size_t offset) {
    image.remove_prefix(offset);
    return take<T>(image).value_or(0);
}

// Writes the ELF file in `compressed`, which may be in any of the formats that the kernel's build offers.
Status decompress_elf(std::string_view compressed, uint64_t bytes_max, const ByteSink& write) {
    const std::unique_ptr<archive, int (*)(archive*)> reader(archive_read_new(), archive_read_free);
    const auto failure = [&] {
        const char* text = archive_error_string(reader.get());
        return make_error(Code::InvalidArgument, "cannot decompress it: {}", text ? text : "it is truncated");
    };
    for (const auto support :
         {archive_read_support_filter_gzip, archive_read_support_filter_lz4, archive_read_support_filter_xz,
          archive_read_support_filter_zstd, archive_read_support_format_raw})
        support(reader.get());
    archive_entry* entry = nullptr;
    if (archive_read_open_memory(reader.get(), compressed.data(), compressed.size()) != ARCHIVE_OK ||
        archive_read_next_header(reader.get(), &entry) != ARCHIVE_OK)
        return failure();
    std::string buffer(256 << 10, '\0');
    for (uint64_t total = 0;;) {
        const la_ssize_t size = archive_read_data(reader.get(), buffer.data(), buffer.size());
        if (size < 0) return failure();
        const std::string_view part(buffer.data(), static_cast<size_t>(size));
        if (total == 0 && !part.starts_with(kElfMagic))
            return Error(Code::InvalidArgument,
                         "expected an ELF file, compressed with gzip, lz4, xz or zstd");
        if (size == 0) return {};
        if ((total += part.size()) > bytes_max)
            return make_error(Code::InvalidArgument, "expected at most {} bytes after decompression",
                              bytes_max);
        DROVER_CHECK(write(part));
    }
}

std::string module_name(std::string name) {
    std::ranges::replace(name, '-', '_');
    return name;
}

Result<std::string> read_module(const std::string& path) {
    for (const char* suffix : {"", ".xz", ".zst", ".gz"}) {
        if (!file_exists(path + suffix)) continue;
        DROVER_TRY(const std::string stored, load_file(path + suffix, kModuleBytesMax));
        std::string bytes;
        DROVER_CHECK(decompress_elf(stored, kModuleBytesMax, [&](std::string_view part) {
                         bytes += part;
                         return Status();
                     }).context(path + suffix));
        return bytes;
    }
    return make_error(Code::NotFound, "{} is in modules.order, but does not exist", path);
}

// Removes each visited module from `paths`, which also ends cycles.
Status add_module(const std::string& name, std::map<std::string, std::string>& paths,
                  std::vector<KernelModule>& modules) {
    const auto path = paths.extract(name);
    if (!path) return {};
    DROVER_TRY(std::string bytes, read_module(path.mapped()));
    constexpr std::string_view kKey("\0depends=", 9);
    if (const size_t at = bytes.find(kKey); at != std::string::npos)
        for (const std::string& other : split_text(bytes.c_str() + at + kKey.size(), ','))
            DROVER_CHECK(add_module(module_name(other), paths, modules));
    modules.push_back({name, std::move(bytes)});
    return {};
}

}  // namespace

Result<std::string> kernel_release(std::string_view image) {
    if (image.starts_with(kElfMagic)) return std::string();
    if (image.size() < kHeaderEnd || image.substr(kHeaderMagic, 4) != "HdrS")
        return Error(Code::InvalidArgument, "expected a bzImage (vmlinuz) or an ELF kernel (vmlinux)");
    const size_t offset = header_field<uint16_t>(image, kVersionPointer) + kSectorBytes;
    const std::string_view version = image.substr(std::min(offset, image.size()), 64);
    return std::string(version.substr(0, version.find_first_of(std::string_view(" /\0", 3))));
}

Status extract_elf(std::string_view image, const ByteSink& write) {
    if (image.starts_with(kElfMagic)) return write(image);
    DROVER_CHECK(kernel_release(image));
    const size_t sectors = header_field<uint8_t>(image, kSetupSectors);
    const size_t begin =
        ((sectors == 0 ? 4 : sectors) + 1) * kSectorBytes + header_field<uint32_t>(image, kPayloadOffset);
    const size_t length = header_field<uint32_t>(image, kPayloadLength);
    if (length < 4 || begin + length > image.size())
        return Error(Code::InvalidArgument, "the bzImage is truncated");
    std::string_view payload = image.substr(begin, length);
    // The build appends the uncompressed size, unless the format ends with it anyway.
    if (!payload.starts_with("\x1f\x8b")) payload.remove_suffix(4);
    return decompress_elf(payload, kKernelBytesMax, write);
}

std::string find_modules_dir(const std::string& kernel_path, std::string release) {
    const size_t name = kernel_path.rfind('/');
    if (const size_t hyphen = kernel_path.find('-', name); release.empty() && hyphen != std::string::npos)
        release = kernel_path.substr(hyphen + 1);
    for (const char* lib : {"/../lib/modules/", "/../usr/lib/modules/"})
        if (auto dir = kernel_path.substr(0, name) + lib + release; file_exists(dir + "/modules.order"))
            return dir;
    return "";
}

Result<std::vector<KernelModule>> read_modules(const std::string& dir,
                                               const std::vector<std::string>& names) {
    DROVER_TRY(const std::string order, load_file(dir + "/modules.order"));
    std::map<std::string, std::string> paths;
    for (const std::string& line : split_text(order, '\n')) {
        const std::string file = line.substr(line.rfind('/') + 1);
        if (!file.empty()) paths.emplace(module_name(file.substr(0, file.find('.'))), dir + "/" + line);
    }
    std::vector<KernelModule> modules;
    for (const std::string& name : names) DROVER_CHECK(add_module(name, paths, modules));
    return modules;
}

}  // namespace drover::microvm
