// SPDX-License-Identifier: Apache-2.0
// A fake libamd_smi.so for tests. It reports one GPU on bus 5 with an uncorrectable memory error.
#include <cstdint>
#include <cstring>

extern "C" {
int amdsmi_init(uint64_t) {
    return 0;
}
int amdsmi_get_processor_handle_from_bdf(uint64_t bdf, void** gpu) {
    *gpu = gpu;
    return bdf == 5 << 8 ? 0 : 1;
}
int amdsmi_get_gpu_asic_info(void*, char* name) {
    constexpr char kName[] = "AMD Instinct MI300X";
    std::memcpy(name, kName, sizeof kName);
    return 0;
}
int amdsmi_get_gpu_total_ecc_count(void*, uint64_t* counts) {
    counts[1] = 1;
    return 0;
}
}
