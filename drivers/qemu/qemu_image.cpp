// SPDX-License-Identifier: Apache-2.0
#include "drivers/qemu/qemu_image.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "base/fd.h"
#include "base/files.h"
#include "base/strings.h"
#include "drivers/common/alloc_files.h"
#include "drivers/common/command_path.h"

namespace drover::drivers {
namespace {

constexpr int kBackingDepthMax = 16;
constexpr uint64_t kBackingNameMax = 1023;  // qcow2's own limit

bool inside(const std::string& path, const std::vector<std::string>& allowed) {
    for (const std::string& dir : allowed) {
        auto real = real_path(dir);
        if (real && starts_with(path, *real == "/" ? "/" : *real + "/")) return true;
    }
    return false;
}

uint64_t big_endian(const std::string& bytes, size_t at, size_t size) {
    uint64_t out = 0;
    for (size_t i = 0; i < size; ++i) out = out << 8 | static_cast<uint8_t>(bytes[at + i]);
    return out;
}

Result<std::string> read_at(int fd, uint64_t offset, size_t size) {
    std::string bytes(size, '\0');
    ssize_t n = ::pread(fd, bytes.data(), size, static_cast<off_t>(offset));
    if (n < 0) return Error::from_errno("read");
    bytes.resize(static_cast<size_t>(n));
    return bytes;
}

// Formats that qemu knows and that may name other files, or that would not boot as raw: refused by name.
const char* foreign_format(const std::string& head) {
    auto at = [&](size_t offset, std::string_view magic) {
        return head.size() >= offset + magic.size() && head.compare(offset, magic.size(), magic) == 0;
    };
    if (at(0, "KDMV") || at(0, "COWD") || at(0, "# Disk DescriptorFile")) return "vmdk";
    if (at(0, "vhdxfile")) return "vhdx";
    if (at(0, "conectix")) return "vpc";
    if (at(0, std::string_view("QED\0", 4))) return "qed";
    if (at(64, "\x7f\x10\xda\xbe")) return "vdi";
    if (at(0, "WithoutFreeSpace") || at(0, "WithouFreSpacExt")) return "parallels";
    return nullptr;
}

// A guest may write whatever it likes to the beginning of its raw disk, also a header that names another file as the
// disk of the next start. Only root can set or remove this.
constexpr char kFormatAttribute[] = "trusted.drover.image_format";

struct Header {
    std::string format;
    std::string backing;
};

Result<Header> read_header(const std::string& field, const Directory::Entry& file) {
    const std::string& path = file.path;
    DROVER_TRY(const UniqueFd fd, file.open(O_RDONLY).context(field));
    DROVER_TRY(std::string head, read_at(fd.get(), 0, 512));
    if (const char* other = foreign_format(head))
        return make_error(
            Code::InvalidArgument,
            "{}: \"{}\" is a {} image; expected raw or qcow2 (convert it with qemu-img convert)", field, path,
            other);
    if (head.size() < 104 || head.compare(0, 4, "QFI\xfb") != 0) return Header{"raw", ""};
    if (::fgetxattr(fd.get(), kFormatAttribute, nullptr, 0) > 0)
        return make_error(Code::PermissionDenied,
                          "{}: \"{}\" was used as a raw image but now has a qcow2 header, which a guest may "
                          "have written; if you converted it, run: setfattr -x {} FILE",
                          field, path, kFormatAttribute);
    const uint64_t version = big_endian(head, 4, 4);
    if (version != 2 && version != 3)
        return make_error(Code::InvalidArgument, "{}: \"{}\" is a qcow image of version {}; expected 2 or 3",
                          field, path, version);
    constexpr uint64_t kExternalDataFile = 1 << 2;
    if (version == 3 && (big_endian(head, 72, 8) & kExternalDataFile) != 0)
        return make_error(Code::PermissionDenied,
                          "{}: \"{}\" keeps its data in another file, which is not allowed", field, path);
    const uint64_t offset = big_endian(head, 8, 8), size = big_endian(head, 16, 4);
    if (offset == 0) return Header{"qcow2", ""};
    if (size > kBackingNameMax)
        return make_error(Code::InvalidArgument, "{}: \"{}\": the backing file's name is too long ({} bytes)",
                          field, path, size);
    DROVER_TRY(std::string backing, read_at(fd.get(), offset, size));
    return Header{"qcow2", backing};
}

}  // namespace

Result<GuestFile> find_guest_file(const std::string& field, const std::string& path,
                                  const std::string& task_dir, const std::vector<std::string>& allowed) {
    const std::string full = path[0] == '/' ? path : join_path(task_dir, path);
    auto real = real_path(full);
    if (!real && real.error().code() == Code::NotFound)
        return make_error(Code::NotFound, "{}: \"{}\" does not exist", field, full);
    if (!real) return std::move(real).error().context(field);
    if (!inside(*real, allowed)) {
        return make_error(Code::PermissionDenied,
                          "{}: \"{}\"{} is outside the allocation's directory and the plugin's image_paths",
                          field, full, *real == full ? "" : fmt::format(" (resolved to \"{}\")", *real));
    }
    DROVER_TRY(auto file, find_resolved(*real).context(field));
    if (!S_ISREG(file.mode))
        return make_error(Code::InvalidArgument, "{}: \"{}\" is not a regular file", field, full);
    GuestFile found{*real, {}, {}};
    found.files.push_back(std::move(file));
    return found;
}

Result<GuestFile> find_image(const std::string& field, const std::string& path, const std::string& task_dir,
                             const std::vector<std::string>& allowed) {
    DROVER_TRY(GuestFile image, find_guest_file(field, path, task_dir, allowed));
    DROVER_TRY(Header header, read_header(field, image.files[0]));
    image.formats.push_back(header.format);
    // Where the file system has no such attributes, or for a plugin that is not root's, nobody remembers.
    if (header.format == "raw")
        static_cast<void>(::setxattr(image.files[0].proc_path().c_str(), kFormatAttribute, "raw", 3, 0));
    std::string below = image.path;
    for (int depth = 0; !header.backing.empty(); ++depth) {
        const std::string name = fmt::format("{}: the backing file of \"{}\"", field, below);
        if (depth == kBackingDepthMax)
            return make_error(Code::InvalidArgument, "{}: the backing chain has more than {} images", name,
                              kBackingDepthMax);
        // "nbd:...", "json:{...}", "ssh://...": qemu's own protocols reach anything.
        if (header.backing.substr(0, header.backing.find('/')).find(':') != std::string::npos)
            return make_error(Code::PermissionDenied, "{}: \"{}\" is not a plain file path", name,
                              header.backing);
        DROVER_TRY(GuestFile next,
                   find_guest_file(name, header.backing, below.substr(0, below.rfind('/')), allowed));
        below = next.path;
        image.files.push_back(std::move(next.files[0]));
        DROVER_TRY(header, read_header(name, image.files.back()));
        image.formats.push_back(header.format);
    }
    return image;
}

}  // namespace drover::drivers
