// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/driver.h"
#include "drivers/microvm/relay.h"
#include "drover/serve.h"

int main(int argc, char** argv) {
    namespace microvm = drover::microvm;
    if (const auto code = drover::sdk::run_image_helper(argc, argv)) return *code;
    if (argc == 3 && std::string_view(argv[1]) == microvm::kRelayCommand) return microvm::run_relay(argv[2]);
    return drover::sdk::serve<microvm::MicrovmDriver>(argc, argv);
}
