// SPDX-License-Identifier: Apache-2.0
#include "oneshot/plugins.h"

#include <signal.h>
#include <sys/stat.h>

#include <atomic>
#include <thread>

#include "base/files.h"
#include "base/strings.h"
#include "base/subprocess.h"

namespace drover::oneshot {
namespace {

constexpr int64_t kFingerprintNs = 5 * kSecond, kGraceNs = 2 * kSecond;
constexpr size_t kParallelFingerprints = 4, kStderrShownMax = 512;

bool is_program(const std::string& path) {
    struct stat found {};
    return ::stat(path.c_str(), &found) == 0 && S_ISREG(found.st_mode) && (found.st_mode & 0111) != 0;
}

std::string title(Kind kind, const Call& call, std::string_view operation) {
    return fmt::format("{} plugin {:?}, {}", kind == Kind::Secrets ? "secrets" : "host volume", call.plugin,
                       operation);
}

Error failure_of(const CommandOutput& done, bool holds_secrets) {
    const auto ended = fmt::format("it exited with code {}", done.exit_code);
    if (const auto reported = read_error_message(done.output); !reported.empty())
        return make_error(Code::FailedPrecondition, "{} and reported: {}", ended, reported);
    const auto last = trim(done.error_output);
    if (last.empty()) return Error(Code::FailedPrecondition, ended);
    if (holds_secrets)
        return make_error(
            Code::FailedPrecondition,
            R"({}; its stderr may hold secrets and is not shown; print {{"error": "..."}} on stdout instead)",
            ended);
    return make_error(Code::FailedPrecondition, "{}; its stderr ends in {:?}", ended,
                      last.substr(last.size() - std::min(last.size(), kStderrShownMax)));
}

// Runs the plugin, and returns its stdout if it exits with 0. argv[0] is the operation.
Result<std::string> run_plugin(Kind kind, const Call& call, std::vector<std::string> argv) {
    const auto file = join_path(call.folder, call.plugin);
    if (call.plugin.find_first_of(std::string_view("/\0", 2)) != std::string::npos || !is_program(file))
        return make_error(Code::NotFound, "there is no executable file with this name in {}", call.folder);
    auto variables = call.environment;
    variables[kind == Kind::Secrets ? "CPI_OPERATION" : "DHV_OPERATION"] = argv[0];
    std::vector<std::string> environment;
    for (const auto& [name, value] : variables) environment.push_back(name + "=" + value);
    const bool holds_secrets = argv[0] == "fetch",
               changes_nothing = holds_secrets || argv[0] == "fingerprint";
    argv.insert(argv.begin(), file);
    DROVER_TRY(auto done, run_command(argv, {.timeout_ns = call.timeout_ns,
                                             .environment = &environment,
                                             .inherited_fd = call.lock_fd,
                                             .grace_ns = kGraceNs,
                                             .death_signal = changes_nothing ? SIGKILL : 0,
                                             .given_up = call.given_up}));
    if (done.exit_code != 0) return failure_of(done, holds_secrets);
    return std::move(done.output);
}

template <class Read>
auto call_plugin(Kind kind, const Call& call, const std::vector<std::string>& argv, Read read) {
    const auto run = [&]() -> decltype(read("")) {
        DROVER_TRY(const auto output, run_plugin(kind, call, argv));
        if (output.size() >= kCommandOutputMax)
            return make_error(Code::ResourceExhausted, "it printed {} bytes or more; expected fewer",
                              kCommandOutputMax);
        return read(output);
    };
    return run().context(title(kind, call, argv[0]));
}

}  // namespace

std::map<std::string, Result<std::string>> versions(Kind kind, const std::string& folder) {
    auto names = list_dir(folder).value_or(std::vector<std::string>());
    std::erase_if(names, [&](const std::string& name) {
        return valid_utf8(name) != name || !is_program(join_path(folder, name));
    });
    std::map<std::string, Result<std::string>> out;
    for (const auto& name : names) out.emplace(name, std::string());
    // Fingerprint the plugins in parallel, because agent startup waits for the results.
    std::atomic<size_t> next = 0;
    const auto worker = [&] {
        for (size_t i = next++; i < names.size(); i = next++)
            out.at(names[i]) =
                call_plugin(kind, {.folder = folder, .plugin = names[i], .timeout_ns = kFingerprintNs},
                            {"fingerprint"}, [&](std::string_view output) {
                                return read_version(output, kind == Kind::Secrets ? "secrets" : "");
                            });
    };
    std::vector<std::thread> threads;
    while (threads.size() < std::min(kParallelFingerprints, names.size())) threads.emplace_back(worker);
    for (auto& thread : threads) thread.join();
    return out;
}

Result<StringMap> fetch_secret(const Call& call, const std::string& path) {
    return call_plugin(Kind::Secrets, call, {"fetch", path}, read_secret);
}

Result<CreatedVolume> create_volume(const Call& call) {
    return call_plugin(Kind::HostVolume, call, {"create"}, read_created_volume);
}

Status delete_volume(const Call& call) {
    DROVER_CHECK(
        run_plugin(Kind::HostVolume, call, {"delete"}).context(title(Kind::HostVolume, call, "delete")));
    return {};
}

}  // namespace drover::oneshot
