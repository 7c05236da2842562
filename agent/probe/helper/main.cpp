// SPDX-License-Identifier: Apache-2.0
//   drover-probe volume PATH [AUTOMOUNT...]     describes the file system at the path
//   drover-probe directories IDS ROOT PATH...   opens a volume's directories as a user
//   drover-probe users USER...                  describes those of the users that exist
//   drover-probe gpu LIBRARY FILE...            see gpu.h
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <span>

#include "agent/probe/helper/gpu.h"
#include "agent/probe/helper/users.h"
#include "agent/probe/helper/volume.h"
#include "base/files.h"

int main(int argc, char** argv) try {
    using namespace drover;
    const std::string_view command = argc > 2 ? argv[1] : "";
    if (command == "gpu") {
        const auto tried = agent::try_gpu(argv[2], {argv + 3, argv + argc});
        std::puts(tried ? tried->c_str() : tried.error().message().c_str());
        return tried ? 0 : 1;
    }
    nlohmann::json result;
    if (command == "volume") {
        result = agent::inspect_volume(argv[2], {argv + 3, argv + argc});
    } else if (command == "directories" && argc > 3) {
        result = agent::inspect_directories(argv[2], argv[3], {argv + 4, argv + argc});
    } else if (command == "users") {
        result = agent::inspect_users({argv + 2, argv + argc});
    } else {
        std::fputs(
            "usage: drover-probe volume PATH [AUTOMOUNT...] | directories IDS ROOT PATH... | users USER... | "
            "gpu LIBRARY FILE...\n",
            stderr);
        return 2;
    }
    std::_Exit(write_all(STDOUT_FILENO, dump_json(result) + "\n") ? 0 : 1);
} catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 1;
}
