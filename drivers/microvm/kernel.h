// SPDX-License-Identifier: Apache-2.0
// Reads a distribution's kernel and its modules, as they are installed or as their package unpacks.
#pragma once
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "drover/types.h"

namespace drover::microvm {

using ByteSink = std::function<Status(std::string_view)>;

// Returns a bzImage's release, such as "6.1.0-28-cloud-amd64". The result is empty for an ELF kernel.
Result<std::string> kernel_release(std::string_view image);
// Writes the ELF kernel that a bzImage contains, or the image itself if it is one.
Status extract_elf(std::string_view image, const ByteSink& write);

// Returns the modules of the kernel PREFIX/boot/NAME: PREFIX/lib/modules/RELEASE. An ELF kernel's release is
// the part of NAME after its first hyphen. The result is empty if there is no such directory.
std::string find_modules_dir(const std::string& kernel_path, std::string release);

struct KernelModule {
    std::string name, bytes;  // uncompressed
};
// Reads the named modules and their dependencies, in the order of loading. It needs no depmod(8), and assumes
// that a module without a file is built in.
Result<std::vector<KernelModule>> read_modules(const std::string& dir, const std::vector<std::string>& names);

}  // namespace drover::microvm
