// SPDX-License-Identifier: Apache-2.0
// Tests that a snapshot round-trips, and that damaged or foreign files are rejected with a specific error.
#include "server-lite/backup/archive.h"

#include <archive.h>
#include <archive_entry.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>
#include <zlib.h>

#include "base/fd.h"
#include "base/files.h"

namespace drover::server {
namespace {

UniqueFd memory(std::string_view bytes = "") {
    UniqueFd fd(::memfd_create("archive", MFD_CLOEXEC));
    EXPECT_TRUE(write_all(fd.get(), bytes));
    ::lseek(fd.get(), 0, SEEK_SET);
    return fd;
}

std::string content(int fd) {
    std::string out(static_cast<size_t>(::lseek(fd, 0, SEEK_END)), '\0');
    EXPECT_EQ(::pread(fd, out.data(), out.size(), 0), static_cast<ssize_t>(out.size()));
    return out;
}

State some_state() {
    State state;
    state.index = 7;
    for (int i = 0; i < 300; ++i) {
        auto node = std::make_shared<model::Node>();
        node->set_id(fmt::format("node{}", i));
        node->set_name(fmt::format("{:x}", i * 2654435761u));
        state.nodes.put(std::move(node));
    }
    return state;
}

std::string saved() {
    const auto fd = memory();
    cmd::BackupMeta meta;
    meta.set_index(7);
    meta.set_term(3);
    meta.set_created(1'795'248'699'160'000'000);
    const auto written = write_archive(fd.get(), meta, [state = some_state()](const raft::RecordSink& sink) {
        return write_state(state, sink);
    });
    EXPECT_TRUE(written);
    EXPECT_EQ(written->bytes, content(fd.get()).size());
    return content(fd.get());
}

std::string tar(const std::vector<std::pair<std::string, std::string>>& files) {
    const auto fd = memory();
    archive* to = archive_write_new();
    archive_write_add_filter_gzip(to);
    archive_write_set_format_ustar(to);
    archive_write_open_fd(to, fd.get());
    for (const auto& [name, bytes] : files) {
        archive_entry* entry = archive_entry_new();
        archive_entry_set_pathname(entry, name.c_str());
        archive_entry_set_size(entry, static_cast<int64_t>(bytes.size()));
        archive_entry_set_filetype(entry, AE_IFREG);
        archive_write_header(to, entry);
        archive_write_data(to, bytes.data(), bytes.size());
        archive_entry_free(entry);
    }
    archive_write_free(to);
    return content(fd.get());
}

std::string refusal(std::string_view bytes) {
    StateReader state;
    const auto checked = read_archive(memory(bytes).get(), "backup.snap", state);
    return checked ? "" : checked.error().message();
}

// Returns the decompressed bytes, or "" if they are not valid gzip.
std::string gunzip(std::string_view bytes) {
    std::string out(1u << 20, '\0');
    const gzFile file = gzdopen(::dup(memory(bytes).get()), "r");
    out.resize(std::max(0, gzread(file, out.data(), static_cast<unsigned>(out.size()))));
    return gzclose(file) == Z_OK ? out : "";
}

TEST(Archive, RoundTrips) {
    const auto bytes = saved();
    const auto fd = memory(bytes);
    StateReader reader;
    const auto meta = read_archive(fd.get(), "f", reader);
    ASSERT_TRUE(meta) << meta.error().message();
    EXPECT_EQ(meta->id(), "3-7-1795248699160");
    const auto state = reader.take();
    EXPECT_EQ(state.index, 7);
    EXPECT_EQ(state.nodes.size(), 300);
    EXPECT_EQ(state.node("node7")->name(), some_state().node("node7")->name());
    EXPECT_EQ(refusal(bytes), "");
}

TEST(Archive, DetectsDamageAtAnyOffset) {
    const auto good = saved();
    for (size_t at = 0; at < good.size(); at += 97) {
        if (at + 8 <= good.size()) {
            EXPECT_NE(refusal(good.substr(0, at)), "") << "cut at " << at;
        }
        // Some bytes of the gzip header and trailer do not affect the contents.
        if (at < 10 || at + 8 > good.size()) continue;
        auto bad = good;
        bad[at] = static_cast<char>(bad[at] ^ 0x10);
        // A changed back reference can point to equal bytes, which leaves the file intact.
        EXPECT_EQ(refusal(bad).empty(), gunzip(bad) == gunzip(good)) << "changed at " << at;
    }
}

TEST(Archive, ExplainsWhyAFileIsNotASnapshot) {
    const auto expect_error = [](const std::string& bytes, std::string_view text) {
        const auto why = refusal(bytes);
        EXPECT_NE(why.find(text), std::string::npos) << why;
        EXPECT_EQ(why.find("backup.snap"), 0) << why;
    };
    expect_error("", "meta.json");
    expect_error("hello", "expected a gzip-compressed tar archive with meta.json");
    expect_error(tar({{"notes.txt", "x"}}), "found the file \"notes.txt\", expected meta.json");
    expect_error(
        tar({{"meta.json", R"({"Version":1,"ID":"2-266-1","Index":266,"Term":2,"Peers":"kQ==","Size":4})"},
             {"state.bin", "abcd"}}),
        "it is a snapshot of Nomad");
    expect_error(tar({{"meta.json", R"({"Version":1,"DroverFormat":3})"}}),
                 "format 1.3, this version reads 1.2");
    const std::string with_keys = R"({"Version":1,"DroverFormat":2})";
    expect_error(tar({{"meta.json", with_keys}, {"state.bin", ""}}), "expected keys.json");
    expect_error(tar({{"meta.json", with_keys}, {"keys.json", "{}"}}), "keys.json has no WrappedKey");
    expect_error(tar({{"meta.json", R"({"Version":1,"DroverFormat":1,"Size":5})"}, {"state.bin", "abcd"}}),
                 "state.bin has 4 bytes, meta.json says 5");
    expect_error(tar({{"meta.json", R"({"Version":1,"DroverFormat":1,"Size":4})"},
                      {"state.bin",
                       "\x7f"
                       "bcd"}}),
                 "state.bin is damaged at record 0");
}

}  // namespace
}  // namespace drover::server
