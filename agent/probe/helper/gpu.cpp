// SPDX-License-Identifier: Apache-2.0
#include "agent/probe/helper/gpu.h"

#include <dlfcn.h>
#include <fcntl.h>

#include "base/files.h"

namespace drover::agent {
namespace {

// Calls a function that returns 0 for success. The library stays loaded.
template <class... Args>
Status call_library(const char* library, const char* name, Args... args) {
    void* handle = ::dlopen(library, RTLD_NOW);
    const auto function = reinterpret_cast<int (*)(Args...)>(handle ? ::dlsym(handle, name) : nullptr);
    if (!function) return Error(Code::NotFound, ::dlerror());
    if (const int code = function(args...)) return make_error(Code::Unknown, "{}: error {}", name, code);
    return {};
}

Status initialize_cuda() {
    int count = 0;
    DROVER_CHECK(call_library("libnvidia-ml.so.1", "nvmlInit_v2"));
    DROVER_CHECK(call_library("libcuda.so.1", "cuInit", 0U));
    DROVER_CHECK(call_library("libcuda.so.1", "cuDeviceGetCount", &count));
    return count == 1 ? Status() : make_error(Code::Unknown, "CUDA sees {} GPUs, expected 1", count);
}

}  // namespace

Result<std::string> try_gpu(std::string_view library, std::span<char*> files) {
    for (const char* file : files)
        if (!UniqueFd(::open(file, O_RDONLY | O_CLOEXEC)))
            return Error::from_errno(file);  // trusted path: a device
    auto opened = fmt::format("opened {} device files", files.size());
    if (library == "cuda") {
        DROVER_CHECK(initialize_cuda());
        return opened + ", and initialized NVML and CUDA";
    }
    if (library != "rocm") return opened;
    const char* installed = "/opt/rocm/lib/libhsa-runtime64.so.1";
    DROVER_CHECK(call_library(path_exists(installed) ? installed : "libhsa-runtime64.so.1", "hsa_init"));
    return opened + ", and initialized ROCm";
}

}  // namespace drover::agent
