// SPDX-License-Identifier: Apache-2.0
// A plugin with typical bugs, for plugin_bugs_test.py. The variable BUG, in the plugin's or a task's
// environment, selects one as "PLACE:KIND". With the argument "device", this is a device plugin.
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <stdexcept>
#include <thread>

#include "drover/config.h"
#include "drover/process_driver.h"
#include "drover/serve.h"

namespace buggy {

namespace sdk = drover::sdk;
using drover::Result, drover::Status;

[[gnu::noinline]] int recurse(const volatile int* depth) {
    const volatile int next = *depth + 1;
    return next < 0 ? 0 : recurse(&next) + next;
}

[[gnu::noinline]] void trigger(const std::string& kind) {
    int* volatile pointer = nullptr;
    void (*volatile function)() = nullptr;
    const int depth = 0;
    if (kind == "throw") throw std::runtime_error("private text");
    if (kind == "throw-int") throw 7;
    if (kind == "null") *pointer = 1;
    if (kind == "null-call") function();
    if (kind == "abort") std::abort();
    if (kind == "overflow") recurse(&depth);
    if (kind == "thread") std::thread(trigger, "throw").join();
    if (kind == "exec" && ::unsetenv("BUG") == 0) ::execl("/proc/self/exe", "buggy", nullptr);
    if (kind == "helper" && std::system("echo \"helper: $(/proc/$PPID/exe helper)\"") != 0) std::abort();
    while (kind == "hang") ::pause();
}

void reach(const std::string& place, const char* bug = std::getenv("BUG")) {
    if (bug && std::string_view(bug).starts_with(place + ":")) trigger(bug + place.size() + 1);
}

// Prints to stdout before main(), as some vendors' libraries do.
[[gnu::constructor]] void print_banner() {
    std::puts("a library is loading");
    std::fflush(stdout);
}

struct Script {
    std::string script;
};
const auto schema = sdk::Schema<Script>().required("script", &Script::script);

class Driver final : public sdk::ProcessDriver {
 public:
    Driver() { reach("constructor"); }
    std::string name() const override { return reach("name"), "buggy"; }
    std::string version() const override { return "0.1.0"; }
    size_t starts_at_once() const override { return reach("starts_at_once"), 4; }
    sdk::Capabilities capabilities() const override { return reach("capabilities"), sdk::Capabilities(); }
    std::optional<sdk::HclSpec> config_schema() const override {
        return reach("config_schema"), std::nullopt;
    }
    sdk::HclSpec task_config_schema() const override { return schema.spec(); }
    Status set_config(std::string_view, const std::optional<sdk::AgentConfig>&) override {
        return reach("set_config"), Status();
    }
    int64_t fingerprint_period_ns() const override { return reach("period"), 30'000'000'000; }
    sdk::Fingerprint fingerprint() override {
        reach("fingerprint");
        sdk::Fingerprint result;
        result.health = sdk::Health::Healthy;
        result.attributes["driver.buggy"] = {true, ""};
        return result;
    }
    Status wait_task(const std::string& id, sdk::ExitCallback done) override {
        reach("wait_task");
        if (id.find("/crash-in-wait/") != id.npos) trigger("null");
        return ProcessDriver::wait_task(id, std::move(done));
    }
    Result<sdk::TaskStats> task_stats(const std::string& id) override {
        return reach("task_stats"), ProcessDriver::task_stats(id);
    }

 private:
    Result<sdk::ProcessSpec> prepare(const sdk::TaskConfig& task) override {
        std::puts("preparing");
        reach("prepare");
        if (task.env.contains("BUG")) reach("prepare", task.env.at("BUG").c_str());
        DROVER_TRY(const Script config, schema.decode(task.msgpack_driver_config));
        sdk::ProcessSpec spec = process_spec(task);
        spec.command = "/bin/sh";
        spec.args = {"-c", config.script};
        return spec;
    }
    Status cleanup(const std::string&) override {
        std::fputs("cleaning up\n", stderr);
        return reach("cleanup"), Status();
    }
};

class Device final : public sdk::DevicePlugin {
 public:
    std::string name() const override { return "buggy-device"; }
    std::string version() const override { return "0.1.0"; }
    Status set_config(std::string_view) override { return {}; }
    Result<std::vector<sdk::DeviceGroup>> fingerprint() override {
        std::vector<sdk::DeviceGroup> groups;
        for (const char* kind : {"throw", "null"})
            groups.push_back({.vendor = "buggy", .type = kind, .name = "one", .devices = {{.id = kind}}});
        return groups;
    }
    Result<sdk::DeviceReservation> reserve(const std::vector<std::string>& ids) override {
        return trigger(ids[0]), sdk::DeviceReservation();
    }
    Result<std::vector<sdk::DeviceGroupStats>> stats() override { throw std::runtime_error("no statistics"); }
};

}  // namespace buggy

int main(int argc, char** argv) {
    buggy::reach("main");
    if (argc > 1 && std::string_view(argv[1]) == "helper") return 0;
    using drover::sdk::serve;
    return argc > 1 ? serve<buggy::Device>(argc, argv) : serve<buggy::Driver>(argc, argv);
}
