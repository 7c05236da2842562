// SPDX-License-Identifier: Apache-2.0
//   drover-probe volume PATH [AUTOMOUNT...]     describes the file system at the path
//   drover-probe directories IDS ROOT PATH...   opens a volume's directories as a user
//   drover-probe users USER...                  describes those of the users that exist
//   drover-probe serve                          answers many requests of those three kinds
//   drover-probe gpu LIBRARY FILE...            see gpu.h
//
// A request on standard input is the number of its arguments and then the arguments, each ended by a NUL
// byte. An answer is one line of JSON.
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <span>
#include <utility>

#include "agent/probe/helper/gpu.h"
#include "agent/probe/helper/users.h"
#include "agent/probe/helper/volume.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr int kIdleMs = 5000;
// A new process has the name service modules and settings of the moment.
constexpr std::chrono::minutes kLifetime(1);
// A slower request may have left a blocked thread behind.
constexpr std::chrono::seconds kSlowRequest(1);

bool has_every_user(const nlohmann::json& accounts, std::span<char*> users) {
    return std::ranges::all_of(users, [&](const char* user) {
        return accounts.contains(user) && !accounts[user].contains("error") &&
               !text_at(accounts[user], "name").empty();
    });
}

// Prints the answer. Returns the exit code.
int answer(std::span<char*> arguments, bool is_first = true) {
    const std::string_view command = arguments.size() > 1 ? arguments[0] : "";
    nlohmann::json result;
    if (command == "volume") {
        result = inspect_volume(arguments[1], arguments.subspan(2));
    } else if (command == "directories" && arguments.size() > 2) {
        result = inspect_directories(arguments[1], arguments[2], arguments.subspan(3));
    } else if (command == "users") {
        result = inspect_users(arguments.subspan(1));
        // A missing user fails the task, so the agent must ask a process that has the current modules.
        if (!is_first && !has_every_user(result, arguments.subspan(1))) return 1;
    } else {
        std::fputs(
            "usage: drover-probe volume PATH [AUTOMOUNT...] | directories IDS ROOT PATH... | users USER... | "
            "serve | gpu LIBRARY FILE...\n",
            stderr);
        return 2;
    }
    return write_all(STDOUT_FILENO, dump_json(result) + "\n") ? 0 : 1;
}

// Returns no arguments at the end of the input.
std::vector<std::string> read_request() {
    std::string text;
    std::getline(std::cin, text, '\0');
    std::vector<std::string> arguments;
    for (uint64_t left = parse_uint(text).value_or(0); left > 0; --left)
        if (!std::getline(std::cin, arguments.emplace_back(), '\0')) return {};
    return arguments;
}

int serve() {
    using Clock = std::chrono::steady_clock;
    const auto end = Clock::now() + kLifetime;
    pollfd input{STDIN_FILENO, POLLIN, 0};
    bool is_first = true;
    do {  // the first request is awaited however long it takes, because the agent does not repeat it
        auto request = read_request();
        if (request.empty()) break;
        std::vector<char*> arguments;
        arguments.reserve(request.size());
        for (auto& argument : request) arguments.push_back(argument.data());
        const auto began = Clock::now();
        if (const int code = answer(arguments, std::exchange(is_first, false)); code != 0) return code;
        if (Clock::now() > std::min(end, began + kSlowRequest)) break;
    } while (::poll(&input, 1, kIdleMs) > 0);
    return 0;
}

}  // namespace
}  // namespace drover::agent

int main(int argc, char** argv) try {
    using namespace drover;
    const std::string_view command = argc > 1 ? argv[1] : "";
    if (command == "gpu" && argc > 2) {
        const auto tried = agent::try_gpu(argv[2], {argv + 3, argv + argc});
        std::puts(tried ? tried->c_str() : tried.error().message().c_str());
        return tried ? 0 : 1;
    }
    std::_Exit(command == "serve" ? agent::serve() : agent::answer({argv + 1, argv + argc}));
} catch (const std::exception& error) {
    std::fprintf(stderr, "%s\n", error.what());
    return 1;
}
