// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/initrd.h"

#include <fcntl.h>

#include <ctime>

#include "drivers/microvm/backend.h"
#include "drivers/microvm/kernel.h"
#include "drivers/microvm/system.h"

asm(".section .rodata\n"
    "drover_microvm_init_begin:\n"
    ".incbin \"" DROVER_MICROVM_INIT_FILE
    "\"\n"
    "drover_microvm_init_end:\n"
    ".previous\n");
extern "C" const char drover_microvm_init_begin[] __attribute__((visibility("hidden")));
extern "C" const char drover_microvm_init_end[] __attribute__((visibility("hidden")));

namespace drover::microvm {
namespace {

constexpr int64_t kUnusedSecondsMax = 24 * 3600;
constexpr uint64_t kKernelFileBytesMax = 512 * kMiB;

std::string_view init_program() {
    return {drover_microvm_init_begin,
            static_cast<size_t>(drover_microvm_init_end - drover_microvm_init_begin)};
}

// Appends an entry in the kernel's "newc" format. `device` is the major and minor number of a device node.
void append_cpio(std::string& out, std::string_view name, uint32_t mode, std::string_view bytes = {},
                 std::pair<size_t, size_t> device = {}) {
    const size_t fields[] = {
        out.size(), mode, 0, 0, 1, 0, bytes.size(), 0, 0, device.first, device.second, name.size() + 1, 0};
    out += "070701";
    for (const size_t field : fields) out += fmt::format("{:08x}", field);
    out.append(name).push_back('\0');
    out.resize((out.size() + 3) / 4 * 4);
    out += bytes;
    out.resize((out.size() + 3) / 4 * 4);
}

Result<std::string> make_initrd(const std::string& modules_dir, const Backend& backend) {
    std::string out;
    for (const char* dir : {"dev", "modules", "sys"}) append_cpio(out, dir, S_IFDIR | 0755);
    append_cpio(out, "dev/console", S_IFCHR | 0600, {}, {5, 1});
    append_cpio(out, "init", S_IFREG | 0755, init_program());
    if (!modules_dir.empty()) {
        // ext4 finds its checksum algorithm at run time, so it does not list it as a dependency.
        DROVER_TRY(const auto modules,
                   read_modules(modules_dir, {"virtio_mmio", "virtio_blk", "virtio_net",
                                              backend.channel_module, "crc32c_generic", "ext4", "overlay"}));
        for (size_t i = 0; i < modules.size(); ++i)
            append_cpio(out, fmt::format("modules/{:03}-{}", i, modules[i].name), S_IFREG | 0644,
                        modules[i].bytes);
    }
    append_cpio(out, "TRAILER!!!", 0);
    return out;
}

Status build_entry(const std::string& dir, const std::string& kernel, const Backend& backend) {
    DROVER_TRY(const std::string image, load_file(kernel, kKernelFileBytesMax));
    DROVER_TRY(const std::string release, kernel_release(image));
    DROVER_TRY(const std::string initrd, make_initrd(find_modules_dir(kernel, release), backend));
    DROVER_CHECK(create_dir(dir));
    DROVER_TRY(const Directory entry, Directory::open(dir));
    DROVER_CHECK(entry.remove("kernel"));
    DROVER_TRY(const UniqueFd file, entry.create("kernel", {.mode = 0644}));
    const auto write = [&](std::string_view bytes) { return write_fully(file.get(), bytes); };
    DROVER_CHECK(backend.needs_elf_kernel ? extract_elf(image, write) : write(image));
    if (::fsync(file.get()) != 0) return Error::from_errno("fsync " + dir + "/kernel");
    return entry.write("initrd", initrd, {.mode = 0644});  // comes last, and marks the entry as complete
}

void delete_unused_entries(const std::string& cache_dir) {
    const auto cache = Directory::open(cache_dir);
    if (!cache) return;
    for (const std::string& name : cache->list().value_or(std::vector<std::string>()))
        if (const auto entry = cache->find(name);
            entry && entry->modified_ns / kSecondNs < std::time(nullptr) - kUnusedSecondsMax)
            static_cast<void>(cache->remove_all(name));
}

}  // namespace

std::string file_identity(const std::string& path) {
    struct stat info {};
    ::stat(path.c_str(), &info);
    return fmt::format("{} {} {} {}.{}\n", path, info.st_ino, info.st_size, info.st_ctim.tv_sec,
                       info.st_ctim.tv_nsec);
}

Status BootFiles::prepare(const std::string& cache_dir, const std::string& kernel, Machine& machine) {
    static const std::string init_hash = short_hash(init_program());
    DROVER_TRY(const std::string source, resolve_path(kernel).context("kernel"));
    const std::string dir = cache_dir + "/" + short_hash(file_identity(source) + machine.backend + init_hash);
    machine.kernel = dir + "/kernel";
    machine.initrd = dir + "/initrd";
    const std::lock_guard lock(mutex_);
    ::utimensat(AT_FDCWD, dir.c_str(), nullptr, 0);
    if (file_exists(machine.initrd)) return {};
    delete_unused_entries(cache_dir);
    return build_entry(dir, source, backend_named(machine.backend)).context("kernel " + kernel);
}

}  // namespace drover::microvm
