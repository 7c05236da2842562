// SPDX-License-Identifier: Apache-2.0
#include "devices/nvidia/nvidia_device.h"
#include "drover/serve.h"

int main(int argc, char** argv) {
    if (argc == 2 && std::string_view(argv[1]) == drover::devices::kStartProbeCommand)
        return drover::devices::run_start_probe();
    return drover::sdk::serve<drover::devices::NvidiaDevice>(argc, argv);
}
