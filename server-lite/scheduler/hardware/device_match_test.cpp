// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/hardware/device_match.h"

#include <gtest/gtest.h>

#include <limits>

#include "base/strings.h"
#include "server-lite/scheduler/hardware/hardware_offer.h"
#include "server-lite/scheduler/place/feasible.h"

namespace drover::server {
namespace {

model::NodeDeviceResource gpu() {
    model::NodeDeviceResource out;
    out.set_vendor("acme");
    out.set_type("gpu");
    out.set_name("x1/80g");
    out.add_instances()->set_id("gpu-0");
    out.add_instances()->set_id("gpu-1");
    auto& attributes = *out.mutable_attributes();
    attributes["memory"].set_int_(2);
    attributes["memory"].set_unit("GiB");
    attributes["bandwidth"].set_float_(1.5);
    attributes["bandwidth"].set_unit("GB/s");
    attributes["clock"].set_int_(1980);
    attributes["clock"].set_unit("MHz");
    attributes["power"].set_int_(700);
    attributes["power"].set_unit("W");
    attributes["largest"].set_int_(std::numeric_limits<int64_t>::max());
    attributes["largest"].set_unit("EiB");
    attributes["cores"].set_int_(132);
    attributes["broken"].set_float_(std::numeric_limits<double>::quiet_NaN());
    attributes["ecc"].set_bool_(true);
    attributes["driver_version"].set_string("535.104.5");
    attributes["generation"].set_string("9");
    attributes["features"].set_string("mig, nvlink");
    return out;
}

bool holds(const std::string& left, const std::string& operand, const std::string& right) {
    model::RequestedDevice request;
    request.set_name("gpu");
    auto& c = *request.add_constraints();
    c.set_l_target(left);
    c.set_operand(operand);
    c.set_r_target(right);
    return device_matches(request, gpu());
}

TEST(DeviceMatch, NamesAreTypeVendorAndName) {
    model::RequestedDevice request;
    for (const char* name : {"gpu", "acme/gpu", "acme/gpu/x1/80g"}) {
        request.set_name(name);
        EXPECT_TRUE(device_matches(request, gpu())) << name;
    }
    for (const char* name : {"", "fpga", "acme", "other/gpu", "acme/gpu/x1", "acme/gpu/x1/80g/", "gpu/acme"}) {
        request.set_name(name);
        EXPECT_FALSE(device_matches(request, gpu())) << name;
    }
}

TEST(DeviceMatch, NumbersAreComparedInTheirUnits) {
    struct Case {
        const char *left, *op, *right;
        bool result;
    };
    for (const auto& c : {Case{"memory", ">", "1500 MB", true},   Case{"memory", ">", "1500MB", true},
                          Case{"memory", ">=", "2048 MiB", true}, Case{"memory", "=", "2048 MiB", true},
                          Case{"memory", "=", "2 GB", false},     Case{"memory", ">", "2 GB", true},
                          Case{"memory", "!=", "2097152 KiB", false},
                          Case{"memory", "<", "0.002 TiB", true}, Case{"memory", ">", "2.5 GB", false},
                          Case{"memory", "<=", "2147484 KB", true},
                          Case{"bandwidth", ">", "1400 MB/s", true}, Case{"bandwidth", "=", "1500 MB/s", true},
                          Case{"bandwidth", "<", "1.5 GiB/s", true}, Case{"clock", "<", "2 GHz", true},
                          Case{"clock", ">=", "1.98 GHz", true},  Case{"power", ">", "0.5 kW", true},
                          Case{"power", "=", "700000 mW", true},  Case{"power", "<", "1 MW", true},
                          Case{"largest", ">", "1 EiB", true},
                          Case{"largest", "<", "9223372036854775806 EiB", false},
                          Case{"cores", ">", "99", true},         Case{"cores", "<", "1000.5", true}})
        EXPECT_EQ(holds(std::string("${device.attr.") + c.left + "}", c.op, c.right), c.result)
            << c.left << " " << c.op << " " << c.right;
}

TEST(DeviceMatch, WhatCannotBeComparedHoldsForNothing) {
    for (const char* op : {"=", "!=", "<", "<=", ">", ">="}) {
        for (const auto& [left, right] :
             {std::pair{"memory", "2 GHz"}, {"memory", "2"}, {"memory", "2 GiB/s"}, {"cores", "132 MB"},
              {"cores", "many"}, {"generation", "9"}, {"driver_version", "535"}, {"ecc", "1"}, {"broken", "1"}})
            EXPECT_FALSE(holds(std::string("${device.attr.") + left + "}", op, right))
                << left << " " << op << " " << right;
    }
    EXPECT_FALSE(holds("${device.attr.ecc}", "<", "true"));
}

TEST(DeviceMatch, TextAndTruthAreWhatTheyAre) {
    EXPECT_TRUE(holds("${device.model}", "=", "x1/80g"));
    EXPECT_TRUE(holds("${device.vendor}", "!=", "other"));
    EXPECT_TRUE(holds("${device.type}", "", "gpu"));
    EXPECT_TRUE(holds("${device.ids}", "set_contains", "gpu-1"));
    EXPECT_TRUE(holds("${device.attr.ecc}", "=", "true"));
    EXPECT_FALSE(holds("${device.attr.ecc}", "is", "false"));
    EXPECT_TRUE(holds("${device.attr.driver_version}", "version", ">= 530, < 540"));
    EXPECT_TRUE(holds("${device.attr.cores}", "version", ">= 100"));
    EXPECT_TRUE(holds("${device.attr.driver_version}", "regexp", "^535[.]"));
    EXPECT_TRUE(holds("${device.attr.features}", "set_contains_any", "mig,x"));
    EXPECT_FALSE(holds("${device.attr.memory}", "regexp", "2")) << "a number with a unit is no text";
    EXPECT_FALSE(holds("${device.attr.memory}", "made-up", "2 GiB"));
}

TEST(DeviceMatch, WhatIsMissing) {
    EXPECT_FALSE(holds("${device.attr.none}", "=", "1"));
    EXPECT_TRUE(holds("${device.attr.none}", "!=", "1")) << "one side alone differs";
    EXPECT_FALSE(holds("${device.attr.none}", "!=", "${device.attr.none2}")) << "two that are missing do not";
    EXPECT_TRUE(holds("${device.attr.none}", "is_not_set", ""));
    EXPECT_TRUE(holds("${device.attr.ecc}", "is_set", ""));
    EXPECT_FALSE(holds("${device.attr.ecc", "is_set", "")) << "not a target";
    EXPECT_FALSE(holds("${device.other}", "is_set", ""));
}

TEST(DeviceMatch, TextBecomesTheAttributeItSays) {
    EXPECT_EQ(parse_attribute("16 GiB").int_(), 16);
    EXPECT_EQ(parse_attribute("16 GiB").unit(), "GiB");
    EXPECT_EQ(parse_attribute("5MiB/s").unit(), "MiB/s") << "the longest unit";
    EXPECT_EQ(parse_attribute("7 mW").unit(), "mW");
    EXPECT_EQ(parse_attribute("-1.5").float_(), -1.5);
    EXPECT_TRUE(parse_attribute("true").bool_());
    EXPECT_EQ(parse_attribute("about 3 GiB").string(), "about 3 GiB");
    EXPECT_EQ(parse_attribute("GiB").string(), "GiB");
    EXPECT_EQ(parse_attribute("nan").string(), "nan");
    EXPECT_EQ(parse_attribute("inf W").string(), "inf W");
    EXPECT_EQ(parse_attribute("").string(), "");
}

TEST(DeviceMatch, AffinitiesAddTheirWeights) {
    model::RequestedDevice request;
    request.set_name("gpu");
    EXPECT_EQ(device_affinity(request, gpu()), 0);
    EXPECT_EQ(device_affinity_weight(request), 0);
    const auto add = [&](const char* left, const char* operand, const char* right) -> model::Affinity& {
        auto& a = *request.add_affinities();
        a.set_l_target(left);
        a.set_operand(operand);
        a.set_r_target(right);
        return a;
    };
    add("${device.attr.memory}", ">=", "1.5 GiB");  // 50, for it says nothing else
    add("${device.model}", "=", "x1/80g").set_weight(-30);
    add("${device.attr.memory}", ">", "1 TiB").set_weight(100);
    add("${device.attr.memory}", ">", "1 GHz").set_weight(-100);  // cannot be compared: does not hold
    EXPECT_EQ(device_affinity(request, gpu()), 20);
    EXPECT_EQ(device_affinity_weight(request), 280);
}

TEST(DeviceMatch, InstancesAreChosenByConstraintsOnTheirIds) {
    model::RequestedDevice request;
    request.set_name("gpu");
    EXPECT_TRUE(instance_matches(request, gpu(), "gpu-0"));
    auto& c = *request.add_constraints();
    const auto only = [&](const char* left, const char* operand, const char* right) {
        c.set_l_target(left);
        c.set_operand(operand);
        c.set_r_target(right);
        std::string chosen;
        for (const char* id : {"gpu-0", "gpu-1"})
            if (instance_matches(request, gpu(), id)) chosen += id;
        return chosen;
    };
    EXPECT_EQ(only("${device.ids}", "set_contains", "gpu-1"), "gpu-1");
    EXPECT_EQ(only("${device.ids}", "set_contains", "gpu-1,gpu-0"), "gpu-0gpu-1");
    EXPECT_EQ(only("gpu-0", "=", "${device.ids}"), "gpu-0");
    EXPECT_EQ(only("${device.ids}", "set_contains", "${device.attr.none}"), "");
    EXPECT_EQ(only("${device.attr.cores}", ">", "1000"), "gpu-0gpu-1") << "not a constraint on ids";
}

// Two cards each of two models. Every request says how many of which model ("" is any), and gets "model:ids".
std::string offered(const std::vector<std::pair<uint64_t, std::string>>& wanted) {
    model::Node node;
    for (const char* name : {"a", "b"}) {
        auto& device = *node.mutable_node_resources()->add_devices();
        device.set_vendor("acme");
        device.set_type("gpu");
        device.set_name(name);
        for (int i = 0; i < 2; ++i) {
            device.add_instances()->set_id(fmt::format("{}{}", name, i));
            device.mutable_instances(i)->set_healthy(true);
        }
    }
    std::vector<model::RequestedDevice> requests;
    for (const auto& [count, name] : wanted) {
        auto& request = requests.emplace_back();
        request.set_name(name.size() == 1 ? "acme/gpu/" + name : "gpu");
        request.set_count(count);
        if (name.size() < 2) continue;
        auto& c = *request.add_constraints();
        c.set_l_target("${device.ids}");
        c.set_operand("set_contains");
        c.set_r_target(name);
    }
    model::TaskGroup group;
    group.add_tasks()->mutable_resources()->mutable_devices()->Assign(requests.begin(), requests.end());
    const auto ask = HardwareRequest::of(group);
    const auto hardware = hardware_of(node);
    const auto offer = offer_hardware(ask, hardware, {});
    model::AllocatedResources resources;
    if (offer) offer->put(ask, hardware, {}, resources);
    std::string out;
    if (offer)
        for (const auto& given : resources.tasks().at("").devices())
            out +=
                given.name() + ":" + join({given.device_ids().begin(), given.device_ids().end()}, ",") + " ";
    return offer ? out : "none";
}

TEST(DeviceOffer, DoesNotDependOnTheOrderOfTheRequests) {
    EXPECT_EQ(offered({{2, ""}, {2, "a"}}), "b:b0,b1 a:a0,a1 ");
    EXPECT_EQ(offered({{2, "a"}, {2, ""}}), "a:a0,a1 b:b0,b1 ");
    EXPECT_EQ(offered({{1, ""}, {2, ""}, {1, "b"}}), "b:b1 a:a0,a1 b:b0 ");
    EXPECT_EQ(offered({{1, "a"}, {1, "a0"}}), "a:a1 a:a0 ") << "that very card";
    EXPECT_EQ(offered({{3, ""}}), "none") << "they are not of one model";
    EXPECT_EQ(offered({{2, ""}, {1, "a"}, {1, "b"}}), "none");
}

TEST(ComputedClass, CoversTheAttributesOfDevices) {
    model::Node a, b;
    *a.mutable_node_resources()->add_devices() = gpu();
    *b.mutable_node_resources()->add_devices() = gpu();
    EXPECT_EQ(computed_class(a), computed_class(b));
    auto& attributes = *b.mutable_node_resources()->mutable_devices(0)->mutable_attributes();
    attributes["unique.serial"].set_string("0001");
    b.mutable_node_resources()->mutable_devices(0)->mutable_instances(0)->set_id("gpu-7");
    EXPECT_EQ(computed_class(a), computed_class(b)) << "what is unique to a node is left out";
    attributes["memory"].set_unit("GB");
    EXPECT_NE(computed_class(a), computed_class(b)) << "another unit";
    attributes["memory"].set_unit("GiB");
    attributes["memory"].set_int_(3);
    EXPECT_NE(computed_class(a), computed_class(b)) << "another value";
    attributes["memory"].set_string("2");
    EXPECT_NE(computed_class(a), computed_class(b)) << "another kind";
}

}  // namespace
}  // namespace drover::server
