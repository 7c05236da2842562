// SPDX-License-Identifier: Apache-2.0
// A plugin that is not made with our SDK; see foreign_fixture.h.
#include "agent/testing/foreign_fixture.h"
#include "base/log.h"

namespace drover::agent {
namespace {

TEST_F(ForeignPlugin, NeedsOnlyTheTwoServicesAndATcpPort) {
    start();
    auto driver = host_->driver("foreign");
    ASSERT_TRUE(driver) << driver.error().message();
    ASSERT_TRUE(eventually([&] { return (*driver)->status().healthy; })) << host_->plugin_status_json();
    EXPECT_EQ(base_.api_version, "0.1.0");  // the plugin's own spelling
    EXPECT_EQ(base_.config_bytes, "");      // no schema: no bytes
    EXPECT_EQ((*driver)->status().attributes.at("driver.foreign.memory"), "4GiB");

    std::promise<Result<sdk::StartedTask>> promise;
    sdk::TaskConfig task;
    task.id = "t1";
    (*driver)->start_task(task, [&](Result<sdk::StartedTask> r) { promise.set_value(std::move(r)); });
    auto started = promise.get_future().get();
    ASSERT_TRUE(started) << started.error().message();
    EXPECT_FALSE(driver_service_.start_has_deadline) << "an image may be pulled for hours";
    // Codes that look like the plugin's death are errors like others from one that lives.
    const uint64_t generation = (*driver)->status().generation;
    for (const auto code : {grpc::StatusCode::UNAVAILABLE, grpc::StatusCode::CANCELLED,
                            grpc::StatusCode::DEADLINE_EXCEEDED, grpc::StatusCode::ABORTED}) {
        driver_service_.start_error = code;
        std::promise<Result<sdk::StartedTask>> second;
        (*driver)->start_task(task, [&](Result<sdk::StartedTask> r) { second.set_value(std::move(r)); });
        auto refused = second.get_future().get();
        ASSERT_FALSE(refused);
        EXPECT_EQ(refused.error(), Error(Code::Unknown, "my database is down")) << code;
    }
    // A method it does not have is its own error.
    std::promise<Status> third;
    (*driver)->signal_task("t1", "SIGHUP", [&](Status s) { third.set_value(std::move(s)); });
    EXPECT_EQ(third.get_future().get().error().code(), Code::Unimplemented);
    EXPECT_EQ((*driver)->status().generation, generation);
}

TEST_F(ForeignPlugin, AttributesGoWithTheInstanceThatToldThem) {
    start();
    auto driver = host_->driver("foreign");
    ASSERT_TRUE(driver) << driver.error().message();
    const auto shown = [&] { return (*driver)->status().attributes.count("driver.foreign.memory") != 0; };
    ASSERT_TRUE(eventually(shown)) << host_->plugin_status_json();
    driver_service_.tells_memory = false;
    const int before = driver_service_.fingerprints;
    ASSERT_TRUE(eventually([&] { return driver_service_.fingerprints > before + 1; }));
    EXPECT_TRUE(shown());  // as in Nomad, what is only left out stays
    ASSERT_EQ(::kill(only().pid, SIGKILL), 0);
    EXPECT_TRUE(eventually([&] { return !shown(); })) << host_->plugin_status_json();
}

TEST_F(ForeignPlugin, ATaskIsNotOverBecauseItsPluginIsShutDown) {
    HostLimits limits;
    limits.verdict_ns = kSecond;
    start({}, limits);
    auto driver = host_->driver("foreign");
    ASSERT_TRUE(driver) << driver.error().message();
    ASSERT_TRUE(eventually([&] { return (*driver)->status().healthy; })) << host_->plugin_status_json();
    sdk::TaskConfig task;
    task.id = "t1";
    Answer<sdk::StartedTask> started;
    (*driver)->start_task(task, started.done());
    ASSERT_TRUE(started.get());
    Answer<sdk::ExitResult> exit;
    auto open = (*driver)->wait_task("t1", exit.done());
    ASSERT_TRUE(eventually([&] { return driver_service_.waits == 1; }));
    Answer<void> restarted;
    host_->restart("foreign", restarted.done());
    const auto ended = exit.get();
    ASSERT_FALSE(ended) << ended->error;
    EXPECT_TRUE(outcome_unknown(ended.error())) << ended.error().message();
    EXPECT_TRUE(restarted.get());
    EXPECT_TRUE(driver_service_.shut_down);

    // Whoever fails to wait and lives on has lost the task; whoever dies after that has not told its end.
    driver_service_.wait_error = grpc::StatusCode::UNAVAILABLE;
    for (const bool dies : {false, true}) {
        Answer<sdk::StartedTask> again;
        (*driver)->start_task(task, again.done());
        ASSERT_TRUE(again.get());
        Answer<sdk::ExitResult> failed;
        const int waits = driver_service_.waits;
        open = (*driver)->wait_task("t1", failed.done());
        ASSERT_TRUE(eventually([&] { return driver_service_.waits > waits; }));
        if (dies) {
            ASSERT_EQ(::kill(only().pid, SIGKILL), 0);
        }
        const auto error = failed.get().error();
        EXPECT_EQ(outcome_unknown(error), dies) << error.message();
        // The answer of one that dies may get lost on the way.
        if (!dies) {
            EXPECT_NE(error.message().find("my database is down"), std::string::npos) << error.message();
        }
    }
}

TEST_F(ForeignPlugin, RemoteTasksAreTreatedAsOthersAndThatIsSaid) {
    std::mutex mutex;
    std::string told;
    const int tap = log::add_tap(log::Level::Warn, [&](std::string_view line) {
        std::lock_guard lock(mutex);
        if (line.find("remote_tasks") != line.npos) told = line;
    });
    const auto driver_is_healthy = [&] {
        start();
        auto driver = host_->driver("foreign");
        return driver && eventually([&] { return (*driver)->status().healthy; });
    };
    EXPECT_TRUE(driver_is_healthy());
    EXPECT_EQ(told, "");
    host_->stop(StopKind::Dev);
    host_.reset();
    driver_service_.remote_tasks = true;
    EXPECT_TRUE(driver_is_healthy());
    log::remove_tap(tap);
    EXPECT_NE(told.find("plugin=foreign"), std::string::npos) << told;
}

TEST_F(ForeignPlugin, AFingerprintThatEndsAtOnceIsNoHotLoop) {
    start();
    ASSERT_TRUE(eventually([&] { return driver_service_.fingerprints >= 4; }));
    const auto begin = std::chrono::steady_clock::now();
    const int before = driver_service_.fingerprints;
    ASSERT_TRUE(eventually([&] { return driver_service_.fingerprints >= before + 4; }));
    EXPECT_GT(std::chrono::steady_clock::now() - begin, std::chrono::milliseconds(4 * 50 * 3 / 4 - 40));
    EXPECT_EQ(only().state, PluginState::Healthy);
}

TEST_F(ForeignPlugin, AFingerprintThatFailsMakesTheDriverUnhealthy) {
    driver_service_.fingerprint_error = "no kvm";
    start();
    auto driver = host_->driver("foreign");
    ASSERT_TRUE(driver);
    ASSERT_TRUE(eventually(
        [&] { return (*driver)->status().description == "failed to fingerprint driver: no kvm"; }));
    EXPECT_FALSE((*driver)->status().detected);
}

TEST_F(ForeignPlugin, WhatCannotBeUsedIsRefusedWithAReason) {
    const auto refused = [&](const char* expected, bool final) {
        start({{"foreign", {}, [] {
                    auto config = std::make_shared<model::MapValue>();
                    (*config->mutable_fields())["a"].set_string_value("x");
                    return config;
                }()}});
        EXPECT_TRUE(eventually([&] { return only().reason.find(expected) != std::string::npos; }))
            << expected << ": " << only().reason;
        if (final) {
            EXPECT_EQ(only().state, PluginState::Failed) << expected;
        }
        EXPECT_EQ(base_.configured, 0);
        host_->stop(StopKind::Dev);
        host_.reset();
    };
    refused("the plugin takes none", true);
    base_.schema_type = "numbr";
    refused("type \"numbr\"", false);
    base_.schema_type = "number";
    refused("Invalid value for \"a\"", true);
    base_.versions = {"v9.0.0"};
    refused("supports API version v9.0.0, but this agent requires v0.1.0", true);
    base_.versions = {"v0.1.0"};
    base_.type = basepb::UNKNOWN;
    refused("unknown type 0", true);
    base_.type = basepb::DRIVER;
    base_.name = "";
    refused("did not report its name", true);
}

TEST_F(ForeignPlugin, ADevicePluginThatIsSwitchedOffHasNoDevices) {
    base_.type = basepb::DEVICE;
    device_service_.error = "device is not enabled";
    start();
    EXPECT_TRUE(eventually([&] { return only().state == PluginState::Stopped; })) << host_->plugin_status_json();
    EXPECT_EQ(only().reason, "no devices: device is not enabled");
    EXPECT_EQ(only().launches, 1u);
}

devicepb::FingerprintResponse sound_fingerprint() {
    devicepb::FingerprintResponse out;
    auto& group = *out.add_device_group();
    group.set_vendor("acme");
    group.set_device_type("gpu");
    group.set_device_name("x1");
    auto& memory = (*group.mutable_attributes())["memory"];
    memory.set_int_val(16);
    memory.set_unit("GiB");
    auto& device = *group.add_devices();
    device.set_id("0");
    device.set_healthy(true);
    return out;
}

TEST_F(ForeignPlugin, ADeviceFingerprintThatBreaksTheRulesEndsThePluginAndSaysWhy) {
    struct Case {
        const char* reason;
        std::function<void(devicepb::DeviceGroup&, devicepb::FingerprintResponse&)> spoil;
    };
    const std::vector<Case> cases = {
        {"device group /gpu/x1: vendor, type and name are all required",
         [](auto& group, auto&) { group.clear_vendor(); }},
        {"vendor, type and name are all required", [](auto& group, auto&) { group.clear_device_name(); }},
        {"device group acme/gpu/x1: the group is listed more than once",
         [](auto& group, auto& all) {
             const auto copy = group;
             *all.add_device_group() = copy;
         }},
        {"a device has no ID", [](auto& group, auto&) { group.mutable_devices(0)->clear_id(); }},
        {"duplicate device ID \"0\"", [](auto& group, auto&) { group.add_devices()->set_id("0"); }},
        {"attribute memory: unknown unit \"GB of RAM\"",
         [](auto& group, auto&) { (*group.mutable_attributes())["memory"].set_unit("GB of RAM"); }},
        {"attribute memory: only a number may have a unit",
         [](auto& group, auto&) { (*group.mutable_attributes())["memory"].set_string_val("16"); }},
        {"attribute empty: has no value", [](auto& group, auto&) { (*group.mutable_attributes())["empty"]; }},
    };
    base_.type = basepb::DEVICE;
    for (const auto& one : cases) {
        auto spoilt = sound_fingerprint();
        auto* group = spoilt.mutable_device_group(0);
        one.spoil(*group, spoilt);
        device_service_.answers = {sound_fingerprint(), spoilt};
        start();
        EXPECT_TRUE(eventually([&] { return only().state == PluginState::Failed; })) << host_->plugin_status_json();
        EXPECT_NE(only().reason.find(std::string("bad fingerprint: ")), std::string::npos) << only().reason;
        EXPECT_NE(only().reason.find(one.reason), std::string::npos) << only().reason;
        for (const auto& source : host_->devices())
            EXPECT_TRUE(source->groups().empty()) << "what it said before does not count any more";
        EXPECT_EQ(only().launches, 1u) << "it would say the same again";
        host_->stop(StopKind::Dev);
        host_.reset();
    }
    device_service_.answers = {sound_fingerprint()};
    start();
    EXPECT_TRUE(eventually([&] { return only().state == PluginState::Healthy && !host_->devices().empty() &&
                                        host_->devices()[0]->groups().size() == 1; }))
        << host_->plugin_status_json();
}

}  // namespace
}  // namespace drover::agent
