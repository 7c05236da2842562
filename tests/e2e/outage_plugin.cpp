// SPDX-License-Identifier: Apache-2.0
// A RemoteDriver for driver_outage_test.py. Its outside system is a directory, in which each job is a file
// of `jobs/` that contains "running" or "ended". These files in the directory inject faults:
//   away         every call fails
//   lose-answer  submit() creates the job, and then the system goes away
//   crash        the same, but the plugin also dies
//   queue-full   submit() waits
//   block-JOB    look() waits for that job
#include <unistd.h>

#include "base/files.h"
#include "drover/config.h"
#include "drover/remote_driver.h"
#include "drover/serve.h"

namespace {

namespace sdk = drover::sdk;
using drover::Code, drover::Error, drover::Result, drover::Status;

struct Settings {
    std::string system;
};
struct NoSettings {};

class OutageDriver final : public sdk::RemoteDriver {
 public:
    std::string name() const override { return "outage"; }
    std::string version() const override { return "0.1.0"; }
    sdk::Capabilities capabilities() const override { return {}; }
    std::optional<sdk::HclSpec> config_schema() const override { return schema_.spec(); }
    sdk::HclSpec task_config_schema() const override { return sdk::Schema<NoSettings>().spec(); }
    Status set_config(std::string_view msgpack, const std::optional<sdk::AgentConfig>&) override {
        DROVER_TRY(settings_, schema_.decode(msgpack));
        configure(path("records"));  // outside the agent's data directory, so only ListTasks finds them
        return {};
    }
    int64_t fingerprint_period_ns() const override { return kPollNs; }
    sdk::Fingerprint fingerprint() override {
        if (has("away")) return {.health = sdk::Health::Unhealthy, .description = "the system is away"};
        return {.health = sdk::Health::Healthy, .description = "Healthy"};
    }

 protected:
    Result<std::string> submit(const sdk::TaskConfig& task) override {
        DROVER_CHECK(wait_while("queue-full"));
        DROVER_CHECK(reach());
        const std::string job = job_name(task.id);
        DROVER_CHECK(drover::write_file_durable(path("jobs/" + job), "running"));
        DROVER_CHECK(drover::write_file(path("submitted/" + job), ""));
        const bool crash = ::unlink(path("crash").c_str()) == 0;
        if (!crash && ::unlink(path("lose-answer").c_str()) != 0) return job;
        DROVER_CHECK(drover::write_file(path("away"), ""));
        if (crash) ::_exit(1);
        return sdk::recoverable_error("the answer timed out");
    }
    Result<std::string> find(const std::string& task_id) override {
        DROVER_CHECK(reach());
        if (!has("jobs/" + job_name(task_id))) return sdk::task_not_found(task_id);
        return job_name(task_id);
    }
    Result<sdk::RemoteStatus> look(const std::string& job) override {
        DROVER_CHECK(wait_while("block-" + job));
        DROVER_CHECK(reach());
        DROVER_TRY(const std::string state, drover::read_file(path("jobs/" + job)));
        return sdk::RemoteStatus{.ended = state == "ended"};
    }
    Status signal(const std::string& job, const std::string& name) override {
        DROVER_CHECK(reach());
        if (name == "SIGINT") return Error(Code::InvalidArgument, "only TERM and KILL are supported");
        return has("jobs/" + job) ? drover::write_file_durable(path("jobs/" + job), "ended") : Status();
    }
    Status forget(const std::string& job) override {
        DROVER_CHECK(reach());
        return drover::remove_tree(path("jobs/" + job));
    }
    int64_t look_period_ns() const override { return kPollNs; }

 private:
    static constexpr int64_t kPollNs = 100'000'000;

    static std::string job_name(std::string task_id) {
        std::ranges::replace(task_id, '/', '_');
        return task_id;
    }
    std::string path(const std::string& name) const { return settings_.system + "/" + name; }
    bool has(const std::string& name) const { return drover::path_exists(path(name)); }
    Status reach() const { return has("away") ? Error(Code::Unavailable, "the system is away") : Status(); }
    Status wait_while(const std::string& name) const {
        if (has(name)) DROVER_CHECK(drover::write_file(path("waiting"), ""));
        while (has(name)) DROVER_CHECK(sdk::current_call().sleep(kPollNs));
        return {};
    }

    const sdk::Schema<Settings> schema_ = sdk::Schema<Settings>().required("system", &Settings::system);
    Settings settings_;
};

}  // namespace

int main(int argc, char** argv) {
    return sdk::serve<OutageDriver>(argc, argv);
}
