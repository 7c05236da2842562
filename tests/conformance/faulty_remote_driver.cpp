// SPDX-License-Identifier: Apache-2.0
// A RemoteDriver that makes one selectable mistake, for testing the outside/ checks. Its system is a
// directory:
//
//   tasks/NAME     a task; the file holds its exit code once it has ended
//   pending/NAME   a submission that arrived during a pause, which the test then moves to tasks/
//   down           while this exists, calls fail
//   paused/NAME    while this exists, calls for the task hang
#include <unistd.h>

#include <mutex>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "drover/config.h"
#include "drover/remote_driver.h"
#include "drover/serve.h"

namespace drover::conformance {
namespace {

struct RemoteConfig {
    std::string fault, dir;
};
const auto kRemoteSchema =
    sdk::Schema<RemoteConfig>().optional("fault", &RemoteConfig::fault).optional("dir", &RemoteConfig::dir);

struct RemoteTaskConfig {
    std::string exit_code;  // if empty, the task keeps running
};
const auto kRemoteTaskSchema =
    sdk::Schema<RemoteTaskConfig>().optional("exit_code", &RemoteTaskConfig::exit_code);

class FaultyRemoteDriver final : public sdk::RemoteDriver {
 public:
    std::string name() const override { return "faulty_remote"; }
    std::string version() const override { return "0.1.0"; }
    sdk::Capabilities capabilities() const override { return {}; }
    std::optional<sdk::HclSpec> config_schema() const override { return kRemoteSchema.spec(); }
    sdk::HclSpec task_config_schema() const override { return kRemoteTaskSchema.spec(); }
    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>&) override {
        DROVER_TRY(config_, kRemoteSchema.decode(msgpack));
        return {};
    }
    int64_t fingerprint_period_ns() const override { return 20 * kMillisecond; }
    sdk::Fingerprint fingerprint() override {
        sdk::Fingerprint result;
        result.health = is_down() && !has("stays_healthy") ? sdk::Health::Unhealthy : sdk::Health::Healthy;
        if (is_down() && !has("gives_no_reason"))
            result.description = has("invalid_reason") ? "85~C" : "down";
        return result;
    }

    Status recover_task(const sdk::TaskHandle& handle) override {
        if (has("recovers_nothing") && is_down()) return sdk::task_not_found(handle.config.id);
        return RemoteDriver::recover_task(handle);
    }
    Status stop_task(const std::string& id, int64_t timeout_ns, const std::string& signal) override {
        return has("drops_stop") ? Status() : RemoteDriver::stop_task(id, timeout_ns, signal);
    }
    Result<sdk::StartedTask> start_task(const sdk::TaskConfig& task) override {
        const sdk::ScopedCall call(has("drops_stop") ? sdk::Call() : sdk::current_call());
        return RemoteDriver::start_task(task);
    }
    Status destroy_task(const std::string& id, sdk::Force force) override {
        if (has("pretends_to_destroy") && is_down()) return {};
        if (has("gives_up_destroying") && is_down()) return Error(Code::Unknown, "no connection");
        return RemoteDriver::destroy_task(id, force);
    }

 private:
    bool has(std::string_view fault) const { return config_.fault == fault; }
    bool is_down() const { return path_exists(config_.dir + "/down"); }
    std::string file(const char* kind, const std::string& name) const { return config_.dir + kind + name; }
    static std::string name_of(const std::string& task_id) { return task_id.substr(task_id.rfind('/') + 1); }

    Status reach(const std::string& name) const {
        while (path_exists(file("/paused/", name))) ::usleep(10'000);
        return is_down() ? Error(Code::Unavailable, "no connection") : Status();
    }

    Result<std::string> submit(const sdk::TaskConfig& task) override {
        DROVER_TRY(const auto config, kRemoteTaskSchema.decode(task.msgpack_driver_config));
        const std::string name = name_of(task.id);
        const bool paused = path_exists(file("/paused/", name));
        DROVER_CHECK(write_file(file(paused ? "/pending/" : "/tasks/", name), config.exit_code));
        for (int64_t left_ns = 2 * kSecond; path_exists(file("/paused/", name));
             left_ns -= 10 * kMillisecond) {
            if (left_ns <= 0 && !has("drops_stop")) return Error(Code::DeadlineExceeded, "timed out");
            ::usleep(10'000);
        }
        return name;
    }
    Result<std::string> find(const std::string& task_id) override {
        const Status reached = reach(name_of(task_id));
        if (!reached && !has("finds_nothing_in_outage")) return reached.error();
        if (!reached || has("finds_nothing") || !path_exists(file("/tasks/", name_of(task_id))))
            return sdk::task_not_found(task_id);
        return name_of(task_id);
    }
    Result<sdk::RemoteStatus> look(const std::string& name) override {
        std::unique_lock lock(polling_, std::defer_lock);
        if (has("polls_in_turn")) lock.lock();
        if (has("reports_exit") && is_down()) return sdk::task_not_found(name);
        DROVER_CHECK(reach(name));
        DROVER_TRY(const std::string code, read_file(file("/tasks/", name)));
        sdk::RemoteStatus status;
        status.ended = !code.empty();
        status.exit.exit_code = static_cast<int32_t>(parse_int(code).value_or(0));
        return status;
    }
    Status signal(const std::string& name, const std::string& signal) override {
        DROVER_CHECK(reach(name));
        const std::string path = file("/tasks/", name);
        return signal == "SIGCONT" || !path_exists(path) ? Status() : write_file(path, "137");
    }
    Status forget(const std::string& name) override {
        DROVER_CHECK(reach(name));
        return remove_tree(file("/tasks/", name));
    }
    int64_t look_period_ns() const override { return 20 * kMillisecond; }

    RemoteConfig config_;
    std::mutex polling_;
};

}  // namespace
}  // namespace drover::conformance

int main(int argc, char** argv) {
    return drover::sdk::serve<drover::conformance::FaultyRemoteDriver>(argc, argv);
}
