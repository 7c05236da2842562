// SPDX-License-Identifier: Apache-2.0
// serve(): the main() of a plugin:
//   int main(int argc, char** argv) { return drover::sdk::serve<MyDriver>(argc, argv); }
// Does the handshake, serves the protocol on a private unix socket and returns the exit status when the host
// asks the process to end. Run by hand in a shell it says what it is and returns 1. Never touches tasks on
// its way out.
//
// Call it once, from the main thread, before anything else of the process runs: it sets up signal handlers
// (SIGINT and SIGPIPE do not end a plugin) and the log. Errors are told on stderr and give the status 1.
// Being killed is no error: nothing is kept in this process that its successor cannot find. What the plugin
// writes to stdout goes to stderr, because the host reads the handshake from stdout.
#pragma once
#include <functional>
#include <memory>
#include <type_traits>

#include "drover/device.h"
#include "drover/driver.h"

namespace drover::sdk {

// The same for objects that are made with arguments.
int serve_driver(int argc, char** argv, std::unique_ptr<Driver> driver);
int serve_device(int argc, char** argv, std::unique_ptr<DevicePlugin> device);

namespace detail {
// Installs the crash handler and calls `body`. If that throws, prints the exception and returns 1.
int run_main(const std::function<int()>& body);
}  // namespace detail

template <class P>
int serve(int argc, char** argv) {
    return detail::run_main([&] {
        if constexpr (std::is_base_of_v<DevicePlugin, P>) {
            return serve_device(argc, argv, std::make_unique<P>());
        } else {
            return serve_driver(argc, argv, std::make_unique<P>());
        }
    });
}

}  // namespace drover::sdk
