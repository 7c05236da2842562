// SPDX-License-Identifier: Apache-2.0
// Tests holds, derived files and collection in a store that two drivers share. Pulls are tested end to end.
#include <gtest/gtest.h>
#include <sys/file.h>

#include <atomic>
#include <future>

#include "base/files.h"
#include "base/json.h"
#include "base/uuid.h"
#include "drivers/images/collector.h"
#include "drivers/images/store.h"
#include "drover/call.h"
#include "tests/support/eventually.h"

namespace drover::drivers::images {
namespace {

const sdk::ImageSettings kCollectAtOnce{.collection_delay_ns = 0}, kNeverCollect{.collect_unused = false};
const sdk::ImageSettings kCollectLater{.collection_delay_ns = 24 * kHour};

Status write_megabyte(const std::string& path) {
    return write_file(path, std::string(1 << 20, 'x'));
}

class SharedStore : public ::testing::Test {
 protected:
    void SetUp() override {
        ASSERT_TRUE(catalog_.create());
        ASSERT_TRUE(make_dirs(holder_));
        task_.id = "alloc/task/1";
        task_.name = "task";
    }
    void TearDown() override {
        store_.reset();
        EXPECT_TRUE(remove_tree(dir_));
    }

    // Stores an image with one layer, as a pull does.
    void add(const std::string& name, const std::string& user, const std::string& command = "serve") const {
        Record record{.blobs = {sha256_hex(name)}, .name = name, .pulled_by = user};
        record.configuration = dump_json(
            {{"rootfs", {{"type", "layers"}, {"diff_ids", {"sha256:" + sha256_hex(name + command)}}}},
             {"config", {{"Cmd", {command}}}}});
        ASSERT_TRUE(make_dirs(catalog_.layer_path(parse_configuration(record.configuration)->chain_ids[0])));
        ASSERT_TRUE(catalog_.write_record(key(name), record));
    }
    static std::string key(const std::string& name) {
        return public_record_key(parse_image(name).value(), {});
    }
    bool is_stored(const std::string& name) const { return path_exists(catalog_.record_path(key(name))); }

    sdk::ContainerImage acquire(const std::string& name,
                                const sdk::ImageSettings& settings = kCollectAtOnce) {
        store_.emplace(dir_, settings, nullptr);
        return store_->acquire(task_, {.image = name}, holder_).value();
    }
    void use(Store& store, const std::string& name) const {
        ASSERT_TRUE(store.acquire({.holder = "other", .holder_dir = holder_}, {.image = name}, {}));
        store.release("other");
    }

    const std::string dir_ = ::testing::TempDir() + new_uuid(), holder_ = dir_ + "/holder";
    const Catalog catalog_{store_dir(dir_, "")};
    Store oci_{catalog_.dir()}, vm_{catalog_.dir(), "vm"};
    sdk::TaskConfig task_;
    std::optional<sdk::ImageStore> store_;
};

TEST_F(SharedStore, AHoldOutlivesThePluginUntilItIsReleased) {
    add("app:1", kOciUser);
    const auto image = acquire("app:1");
    EXPECT_EQ(image.cmd, std::vector<std::string>{"serve"});
    const std::string disk = store_->derived_file(image, "disk-v1", write_megabyte).value();
    store_.emplace(dir_, kCollectAtOnce, nullptr);
    oci_.collect(kCollectAtOnce);
    EXPECT_TRUE(path_exists(image.layers.at(0)) && path_exists(disk));
    EXPECT_EQ(oci_.remove(image.id).error().code(), Code::FailedPrecondition);

    store_->release(task_.id);
    EXPECT_TRUE(
        test_support::eventually([&] { return !path_exists(image.layers[0]) && !path_exists(disk); }));
}

TEST_F(SharedStore, AHoldEndsWithItsDirectory) {
    add("app:1", kOciUser);
    const auto image = acquire("app:1");
    ASSERT_TRUE(remove_tree(holder_));
    EXPECT_EQ(store_->derived_file(image, "disk", write_megabyte).error().code(), Code::FailedPrecondition);
    EXPECT_EQ(store_->acquire(task_, {.image = "app:1"}, holder_).error().code(), Code::InvalidArgument);
    EXPECT_TRUE(oci_.remove(image.id));
}

TEST_F(SharedStore, AHoldKeepsDerivedFilesAfterTheTagHasMoved) {
    add("app:1", kOciUser);
    const auto image = acquire("app:1");
    const std::string disk = store_->derived_file(image, "disk", write_megabyte).value();
    store_.reset();
    add("app:1", kOciUser, "serve-faster");
    oci_.collect(kNeverCollect);
    EXPECT_TRUE(path_exists(disk));
    oci_.release(task_.id);
    oci_.collect(kNeverCollect);
    EXPECT_FALSE(path_exists(disk));
    EXPECT_TRUE(is_stored("app:1"));
}

TEST_F(SharedStore, ADerivedFileIsBuiltOnceAndCountsInTheSizes) {
    add("app:1", kOciUser);
    const auto image = acquire("app:1");
    const uint64_t before = oci_.usage().bytes;
    std::atomic<int> builds = 0;
    const auto derive = [&] {
        const auto build = [&](const std::string& path) { return ++builds, write_megabyte(path); };
        return store_->derived_file(image, "disk", build).value();
    };
    std::array<std::future<std::string>, 4> callers;
    for (auto& caller : callers) caller = std::async(std::launch::async, derive);
    for (auto& caller : callers) EXPECT_EQ(read_file(caller.get())->size(), 1U << 20);
    EXPECT_EQ(builds, 1);
    EXPECT_GE(oci_.usage().bytes, before + (1 << 20));
    EXPECT_GE(oci_.list({})->at(0).bytes, before + (1 << 20));
}

TEST_F(SharedStore, AFailedBuildLeavesNothing) {
    add("app:1", kOciUser);
    const auto image = acquire("app:1");
    const auto failed = store_->derived_file(image, "disk", [](const std::string& path) -> Status {
        DROVER_CHECK(write_file(path, "half"));
        return Error(Code::Internal, "no mkfs");
    });
    EXPECT_EQ(failed.error().message(), "no mkfs");
    EXPECT_FALSE(store_->derived_file(image, "disk", [](const std::string&) { return Status(); }));
    EXPECT_TRUE(list_dir(catalog_.pull_path())->empty());
    EXPECT_EQ(read_file(store_->derived_file(image, "disk", write_megabyte).value())->size(), 1U << 20);
    for (const char* kind : {"", "..", "a/b"})
        EXPECT_EQ(store_->derived_file(image, kind, write_megabyte).error().code(), Code::InvalidArgument);
}

TEST_F(SharedStore, ABuildSurvivesCollectionAndItsWaitersCanGiveUp) {
    add("app:1", kOciUser);
    const auto image = acquire("app:1");
    EXPECT_TRUE(store_->derived_file(image, "disk", [&](const std::string& path) {
        oci_.collect(kCollectAtOnce);
        const sdk::ScopedCall expired({.deadline_ns = 0});
        const auto waited = store_->derived_file(image, "disk", write_megabyte);
        EXPECT_EQ(waited.error().code(), Code::DeadlineExceeded);
        EXPECT_EQ(waited.error().retry(), Retry::Yes);
        return write_megabyte(path);
    }));
}

TEST_F(SharedStore, AFullDiskDeletesUnusedImagesAndBuildsAgain) {
    add("app:1", kOciUser);
    add("unused:1", kOciUser);
    oci_.collect(kCollectLater);
    const auto image = acquire("app:1", kCollectLater);
    EXPECT_TRUE(store_->derived_file(image, "disk", [&](const std::string& path) {
        return is_stored("unused:1") ? Status(Error::from_errno(path, ENOSPC)) : write_megabyte(path);
    }));
}

TEST_F(SharedStore, AnImageStaysAsLongAsAnyOfItsUsersWants) {
    for (const auto& keeping : {kNeverCollect, kCollectLater}) {
        add("oci:1", kOciUser);
        add("both:1", kOciUser);
        add("vm:1", "vm");
        use(vm_, "both:1");
        vm_.collect(keeping);
        oci_.collect(kCollectAtOnce);
        EXPECT_FALSE(is_stored("oci:1"));
        EXPECT_TRUE(is_stored("both:1") && is_stored("vm:1"));
        vm_.collect(kCollectAtOnce);  // after a change of its configuration
        EXPECT_FALSE(is_stored("both:1") || is_stored("vm:1"));
    }
}

TEST_F(SharedStore, UnknownSettingsAndDisabledCollectionKeepImagesEvenOnAFullDisk) {
    add("app:1", kOciUser);
    use(vm_, "app:1");
    add("app:1", "vm");  // a refresh
    EXPECT_TRUE(reclaim_space(catalog_, {"vm", 0}));
    EXPECT_TRUE(is_stored("app:1"));
    oci_.collect(kNeverCollect);
    EXPECT_TRUE(reclaim_space(catalog_, {"vm", 0}));
    EXPECT_TRUE(is_stored("app:1"));
}

TEST_F(SharedStore, LoadCannotLeaveTheAllocation) {
    task_.alloc_dir = dir_ + "/alloc";
    ASSERT_TRUE(make_dirs(task_.task_dir() + "/local"));
    ASSERT_EQ(::symlink("/etc/passwd", (task_.task_dir() + "/local/app.tar").c_str()), 0);
    store_.emplace(dir_, sdk::ImageSettings(), nullptr);
    for (const char* load : {"app.tar", "../../../holder"}) {
        const auto refused = store_->acquire(task_, {.image = "app:1", .load = load}, holder_);
        EXPECT_TRUE(refused.error().message().starts_with("load: ")) << refused.error().message();
    }
}

TEST(ImageKeys, HaveTheNamesOfTheOciDriver) {
    using Map = sdk::Value::Map;
    const auto text = [](const char* value) { return sdk::Value(std::string(value)); };
    const auto settings = sdk::decode_image_settings(sdk::config_detail::encode_msgpack(Map{
        {"gc", Map{{"image_delay", text("1h")}}}, {"auth", Map{{"helper", text("ecr")}}}, {"own", true}}));
    EXPECT_EQ(settings->collection_delay_ns, kHour);
    EXPECT_EQ(settings->auth_helper, "ecr");
    EXPECT_EQ(settings->pull_timeout_ns, 5 * kMinute);
    EXPECT_FALSE(
        sdk::decode_image_settings(sdk::config_detail::encode_msgpack(Map{{"data_root", text("disk")}})));

    const auto request = sdk::decode_image_request(sdk::config_detail::encode_msgpack(
        Map{{"auth", Map{{"password", text("secret")}}}, {"image_pull_timeout", text("1s")}}));
    EXPECT_EQ(request->auth.value_or(sdk::RegistryLogin()).password, "secret");
    EXPECT_EQ(request->pull_timeout_ns, kSecond);

    const auto spec = sdk::with_image_request(
        sdk::HclSpec::object({{"image", sdk::HclSpec::attr("image", "string", true)}}));
    EXPECT_TRUE(spec.attributes.at("image").required);
    EXPECT_EQ(spec.attributes.size(), sdk::image_request_keys().size());
}

}  // namespace
}  // namespace drover::drivers::images
