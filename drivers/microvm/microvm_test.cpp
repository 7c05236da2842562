// SPDX-License-Identifier: Apache-2.0
// Tests the driver's rules without a VM. tests/e2e/microvm_test.py boots real ones.
#include <archive.h>
#include <archive_entry.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>

#include "drivers/microvm/config.h"
#include "drivers/microvm/file_sync.h"
#include "drivers/microvm/guest_output.h"
#include "drivers/microvm/kernel.h"
#include "drivers/microvm/probe.h"
#include "drivers/microvm/returned_files.h"
#include "drivers/microvm/system.h"

namespace drover::microvm {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

class Microvm : public testing::Test {
 protected:
    void SetUp() override { ASSERT_NE(::mkdtemp(dir_.data()), nullptr); }
    void TearDown() override { EXPECT_TRUE(delete_tree(dir_)); }
    void put(const std::string& path, std::string_view bytes) const {
        ASSERT_TRUE(create_dir(dir_ + path.substr(0, path.rfind('/'))));
        ASSERT_TRUE(save_file(dir_ + path, bytes, 0644));
    }
    std::string dir_ = "/tmp/microvm-XXXXXX";
};

std::string frame_of(Message type, uint32_t session, std::string_view payload) {
    std::string out;
    append_frame(out, type, session, payload);
    return out;
}

std::string compressed(std::string_view bytes, int (*add_filter)(archive*)) {
    std::string out(4096, '\0');
    size_t size = 0;
    archive* writer = archive_write_new();
    add_filter(writer);
    archive_write_set_format_raw(writer);
    archive_write_open_memory(writer, out.data(), out.size(), &size);
    archive_entry* entry = archive_entry_new();
    archive_entry_set_filetype(entry, AE_IFREG);
    archive_write_header(writer, entry);
    archive_write_data(writer, bytes.data(), bytes.size());
    archive_entry_free(entry);
    archive_write_free(writer);
    return out.substr(0, size);
}

TEST_F(Microvm, RefusesAGuestThatBreaksTheProtocol) {
    for (const std::string& bytes :
         {frame_of(Message::Run, 0, ""), pack(FrameHeader{Message::Stdout, 0, UINT32_MAX}),
          frame_of(Message::Exit, 0, "short"), frame_of(Message::Exit, 0, pack(ExitInfo{.exit_code = 256})),
          frame_of(Message::Stdout, 0, std::string(kWindowBytes + 1, 'x'))})
        EXPECT_FALSE(GuestOutput().receive(bytes));
    GuestOutput guest;
    guest.sessions[1];
    for (int i = 0; i < 100; ++i)
        static_cast<void>(
            guest.receive(frame_of(Message::Stdout, i % 2 + 1, std::string(kWindowBytes, 'x'))));
    EXPECT_EQ(guest.sessions.size(), 1U);
    EXPECT_LE(guest.sessions[1].size(), GuestOutput::kSessionBytesMax);
    EXPECT_EQ(parse_exit(pack(ExitInfo(), "a\x1b" + std::string(9000, 'z')))->error,
              "a?" + std::string(498, 'z'));
}

TEST_F(Microvm, ConsoleExplainsAFailure) {
    Console console;
    console.append("[ 1.0] reboot: System halted\r\n");
    EXPECT_TRUE(console.halted());
    EXPECT_THAT(console.failure("").error, HasSubstr("shut down"));
    console.append("[ 2.0] Kernel panic - not syncing: System is deadlocked on memory\r\nstack\n");
    EXPECT_EQ(console.failure(""),
              (sdk::ExitResult{125, 0, true, "the guest's kernel panicked: System is deadlocked on memory"}));
}

TEST_F(Microvm, ExtractsTheElfKernelOfABzImage) {
    for (const auto filter : {archive_write_add_filter_xz, archive_write_add_filter_zstd}) {
        const std::string payload = compressed("\177ELF kernel", filter) + "size";
        std::string image(1024, '\0'), elf;
        image[0x1f1] = 1;
        image.replace(0x202, 4, "HdrS")
            .replace(0x20e, 2, pack(uint16_t{0x100}))
            .replace(0x300, 9, "6.1.0 (a)");
        image.replace(0x24c, 4, pack(static_cast<uint32_t>(payload.size())));
        const auto keep = [&](std::string_view bytes) { return elf += bytes, Status(); };
        EXPECT_FALSE(extract_elf(image, keep));
        EXPECT_TRUE(extract_elf(image + payload, keep));
        EXPECT_EQ(elf, "\177ELF kernel");
        EXPECT_EQ(kernel_release(image).value_or(""), "6.1.0");
    }
    EXPECT_FALSE(kernel_release("text"));
}

TEST_F(Microvm, ReadsCompressedModulesAfterTheirDependencies) {
    using namespace std::string_literals;
    put("/boot/vmlinuz", "");
    put("/usr/lib/modules/6/modules.order", "kernel/a-b.ko\nkernel/c.ko\nkernel/unused.ko\n");
    put("/usr/lib/modules/6/kernel/a-b.ko.xz",
        compressed("\177ELF\0depends=c\0"s, archive_write_add_filter_xz));
    put("/usr/lib/modules/6/kernel/c.ko", "\177ELF\0depends=\0"s);
    const auto modules = read_modules(find_modules_dir(dir_ + "/boot/vmlinuz", "6"), {"a_b", "builtin", "c"});
    ASSERT_TRUE(modules) << modules.error().message();
    ASSERT_EQ(modules->size(), 2U);
    EXPECT_EQ((*modules)[0].name, "c");
    EXPECT_EQ((*modules)[1].bytes, "\177ELF\0depends=c\0"s);
}

TEST_F(Microvm, SendsOnlyChangedFilesAndFollowsNoSymlink) {
    put("/t/secrets/key", "one");
    put("/alloc/logs/t.stdout.0", "log");
    ASSERT_EQ(::symlink("/etc", (dir_ + "/t/secrets/link").c_str()), 0);
    FileSync files(std::move(*Directory::open(dir_)), "t");
    const auto changes = [&] {
        std::string out;
        EXPECT_TRUE(files.scan() && files.pump(out, SIZE_MAX));
        FrameReader reader;
        reader.feed(out);
        std::vector<std::string> seen;
        while (auto frame = reader.next()) {
            if (frame->type == Message::FileBegin) take<FileInfo>(frame->payload);
            if (frame->type != Message::FileEnd) seen.emplace_back(frame->payload);
        }
        return seen;
    };
    EXPECT_THAT(changes(), ElementsAre("/alloc", "/secrets", "/secrets/key", "one", "/secrets/link", "/etc"));
    EXPECT_THAT(changes(), ElementsAre());
    put("/t/secrets/key", "two");
    ::unlink((dir_ + "/t/secrets/link").c_str());
    EXPECT_THAT(changes(), ElementsAre("/secrets/link", "/secrets/key", "two"));
}

TEST_F(Microvm, TakesBackOnlyPlainFilesInAllocData) {
    put("/alloc/data/old", "");
    put("/t/local/kept", "kept");
    const auto file = [](const std::string& path, uint32_t mode = S_IFREG | 06755,
                         std::string_view bytes = "new") {
        std::string frames;
        append_file(frames, path, {.mode = mode}, bytes);
        return frames;
    };
    const auto accepts = [&](const std::string& frames) {
        ReturnedFiles files(std::move(*Directory::open(dir_)), "t", 100);
        GuestOutput guest;
        guest.on_file = [&](const Frame& frame) { return files.receive(frame); };
        return guest.receive(frames) && files.commit();
    };
    ASSERT_TRUE(accepts(file("/alloc/data/out") + file("/alloc/data/link", S_IFLNK | 0777, "../../t/local") +
                        frame_of(Message::Remove, 0, "/alloc/data/old") +
                        frame_of(Message::Remove, 0, "/alloc/data/link/kept")));
    for (const std::string& frames :
         {file("/t/local/kept"), file("/alloc/data/../../t/local/kept"), file("/alloc/data/link/kept"),
          file("/alloc/data/", S_IFDIR), file("/alloc/data/node", S_IFCHR),
          frame_of(Message::FileData, 0, "x"),
          file("/alloc/data/first") + file("/alloc/data/big", S_IFREG, std::string(100, 'x'))})
        EXPECT_FALSE(accepts(frames));
    const auto root = Directory::open(dir_);
    EXPECT_THAT(*root->subdir("alloc/data")->list(), ElementsAre("link", "out"));
    EXPECT_THAT(*root->subdir("t")->list(), ElementsAre("local"));
    EXPECT_EQ(root->find("alloc/data/out")->mode & 07777, 0755U);
    EXPECT_EQ(*root->read("t/local/kept", 10), "kept");
}

TEST_F(Microvm, AllowsOnlyFilesBelowImagePaths) {
    put("/images/root", "");
    put("/images-other/root", "");
    ASSERT_EQ(::symlink("../images-other/root", (dir_ + "/images/link").c_str()), 0);
    const PluginConfig plugin{.image_paths = {dir_ + "/images"}};
    EXPECT_TRUE(find_allowed_file("rootfs", dir_ + "/images/root", plugin));
    for (const char* path :
         {"/images-other/root", "/images/link", "/images/../images-other/root", "/images/."})
        EXPECT_FALSE(find_allowed_file("rootfs", dir_ + path, plugin)) << path;
}

TEST_F(Microvm, CombinesTheTasksSettingsWithTheImages) {
    const sdk::ContainerImage image{.entrypoint = {"entry"}, .cmd = {"cmd"}};
    const auto command = [&](const VmConfig& config) { return make_workload({}, config, image)->command; };
    EXPECT_THAT(command({}), ElementsAre("entry", "cmd"));
    EXPECT_THAT(command({.args = {"a"}}), ElementsAre("entry", "a"));
    EXPECT_THAT(command({.entrypoint = {""}, .command = "sh"}), ElementsAre("sh"));
    EXPECT_EQ(make_workload({}, {.volumes = {"../alloc/data:/d:ro"}}, image)->mounts[0].source,
              "/alloc/data");
    for (const char* volume : {"/etc:/d", "local/../../x:/d", "local", "local:d"})
        EXPECT_FALSE(make_workload({}, {.volumes = {volume}}, image)) << volume;

    Machine machine;
    set_size({.cpu_mhz = 2500, .memory_mb = 128, .memory_max_mb = 512}, 2000, machine);
    EXPECT_EQ(std::pair(machine.vcpus, machine.memory_mb), std::pair(2L, 512L));
    set_size({.linux_resources = {.cpuset_cpus = "0,2-4"}}, 2000, machine);
    EXPECT_EQ(machine.vcpus, 4);
}

TEST_F(Microvm, ProbeRunsInTheBackgroundAndStoresOnlySuccess) {
    const auto first_result = [&](const std::string& key, const Status& outcome) {
        std::promise<void> finished;
        Probe probe;
        const auto ask = [&] {
            return probe.result(
                key, dir_ + "/passed", [&] { return outcome; }, [&] { finished.set_value(); });
        };
        if (ask()) return "cached";
        finished.get_future().wait();
        return *ask() ? "passed" : "failed";
    };
    const Status failure = Error(Code::Internal, "no boot");
    EXPECT_STREQ(first_result("a", failure), "failed");
    EXPECT_STREQ(first_result("a", {}), "passed");
    EXPECT_STREQ(first_result("a", failure), "cached");
    EXPECT_STREQ(first_result("b", failure), "failed");
}

}  // namespace
}  // namespace drover::microvm
