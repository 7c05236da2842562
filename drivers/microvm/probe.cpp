// SPDX-License-Identifier: Apache-2.0
#include "drivers/microvm/probe.h"

#include <algorithm>

#include "drivers/microvm/relay.h"
#include "drivers/microvm/system.h"

namespace drover::microvm {
namespace {

constexpr int64_t kFirstBackoffNs = 60 * kSecondNs, kBackoffNsMax = 3600 * kSecondNs;

Status run_test_relay(const Machine& machine, const std::string& dir) {
    DROVER_CHECK(create_dir(dir));
    DROVER_CHECK(save_file(dir + "/launch", launch_schema().encode({.dir = dir, .machine = machine})));
    DROVER_TRY(const std::string relay, link_relay(dir));
    Status booted =
        run_tool(relay, {kRelayCommand, dir + "/launch"}, machine.boot_timeout_ns + 30 * kSecondNs);
    const auto result = result_schema().decode(load_file(dir + "/" + kResultFile).value_or(""));
    if (result && !result->error.empty()) return Error(Code::FailedPrecondition, result->error);
    return booted;
}

}  // namespace

Status boot_test_guest(const Machine& machine, const std::string& dir) {
    DROVER_CHECK(delete_tree(dir));
    Status booted = run_test_relay(machine, dir);
    DROVER_CHECK(delete_tree(dir));
    return booted;
}

std::optional<Status> Probe::result(const std::string& key, const std::string& cache_file, Test test,
                                    std::function<void()> on_result) {
    const std::lock_guard lock(mutex_);
    if (running_) return key == key_ ? result_ : std::nullopt;
    if (key != key_) {
        key_ = key;
        retry_at_ns_ = backoff_ns_ = 0;
        result_ = load_file(cache_file).value_or("") == key ? std::optional(Status()) : std::nullopt;
    }
    if (result_ && (*result_ || monotonic_ns() < retry_at_ns_)) return result_;
    running_ = true;
    thread_ = std::jthread([=, this, test = std::move(test), on_result = std::move(on_result)] {
        const Status status = test();
        if (status) static_cast<void>(save_file(cache_file, key));  // or else the next process tests again
        {
            const std::lock_guard finished(mutex_);
            result_ = status;
            running_ = false;
            backoff_ns_ = std::clamp(2 * backoff_ns_, kFirstBackoffNs, kBackoffNsMax);
            retry_at_ns_ = monotonic_ns() + backoff_ns_;
        }
        on_result();
    });
    return result_;
}

}  // namespace drover::microvm
