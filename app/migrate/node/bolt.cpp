// SPDX-License-Identifier: Apache-2.0
#include "migrate/node/bolt.h"

#include <cstddef>
#include <set>

#include "base/hash.h"

namespace drover::migrate {
namespace {

constexpr uint32_t kBoltMagic = 0xED0CDAED, kBoltVersion = 2;
constexpr uint32_t kPageBytesMin = 1024, kPageBytesMax = 1 << 20;
constexpr uint16_t kBranchPage = 1, kLeafPage = 2;
constexpr uint32_t kBucketFlag = 1;

// The structures on disk, in the machine's byte order.
struct PageHeader {
    uint64_t id;
    uint16_t type, count;
    uint32_t overflow;  // the number of following pages that continue this one
};
struct BucketHeader {
    uint64_t root;  // 0 if the bucket's only page follows this header
    uint64_t sequence;
};
struct MetaPage {
    uint32_t magic, version, page_bytes, flags;
    BucketHeader root;
    uint64_t freelist, pages, transaction, checksum;
};
struct BranchEntry {
    uint32_t offset, key_bytes;
    uint64_t child;
};
struct LeafEntry {
    uint32_t flags, offset, key_bytes, value_bytes;  // `offset` counts from this entry
};
static_assert(sizeof(BranchEntry) == sizeof(LeafEntry));

Result<std::string_view> slice(std::string_view bytes, uint64_t offset, uint64_t size) {
    if (offset <= bytes.size() && size <= bytes.size() - offset) return bytes.substr(offset, size);
    return make_error(Code::DataLoss, "expected {} bytes at offset {}, but the data ends at {}", size, offset,
                      bytes.size());
}

template <class T>
Result<T> load_struct(std::string_view bytes, uint64_t offset) {
    DROVER_TRY(const auto part, slice(bytes, offset, sizeof(T)));
    T value{};
    std::memcpy(&value, part.data(), sizeof value);
    return value;
}

Result<MetaPage> read_meta_page(std::string_view file, uint64_t offset) {
    const auto meta = load_struct<MetaPage>(file, offset + sizeof(PageHeader));
    if (!meta || meta->magic != kBoltMagic) return Error(Code::DataLoss, "not a bbolt database");
    if (meta->version != kBoltVersion)
        return make_error(Code::DataLoss, "bbolt format {}, expected {}", meta->version, kBoltVersion);
    if (meta->checksum != fnv64(&*meta, offsetof(MetaPage, checksum)))
        return Error(Code::DataLoss, "the header's checksum does not match");
    if (meta->page_bytes < kPageBytesMin || meta->page_bytes > kPageBytesMax)
        return make_error(Code::DataLoss, "page size {}, expected {} to {}", meta->page_bytes, kPageBytesMin,
                          kPageBytesMax);
    return *meta;
}

// Commits alternate between pages 0 and 1, so a crash may have torn either, and with it the page size.
Result<MetaPage> newest_meta_page(std::string_view file) {
    auto first = read_meta_page(file, 0);
    for (uint32_t size = kPageBytesMin; size <= kPageBytesMax; size *= 2) {
        if (first && first->page_bytes != size) continue;
        auto second = read_meta_page(file, size);
        if (second && second->page_bytes == size && (!first || second->transaction > first->transaction))
            return second;
    }
    return first;
}

class PageReader {
 public:
    PageReader(std::string_view file, uint64_t page_bytes)
        : file_(file), page_bytes_(page_bytes), bytes_left_(file.size()) {}

    Status read(uint64_t id, int depth, BoltBucket& out) {
        if (const auto pages = file_.size() / page_bytes_; id >= pages)
            return make_error(Code::DataLoss, "refers to page {}, but there are only {}", id, pages);
        DROVER_TRY(const auto header, load_struct<PageHeader>(file_, id * page_bytes_));
        if (header.id != id) return make_error(Code::DataLoss, "page {} has another page's number", id);
        if (!seen_.insert(id).second) return make_error(Code::DataLoss, "page {} is used twice", id);
        const auto page = slice(file_, id * page_bytes_, (uint64_t{header.overflow} + 1) * page_bytes_);
        auto status = page ? read_entries(*page, depth, out) : Status(page.error());
        return std::move(status).context(fmt::format("page {}", id));
    }

 private:
    Status read_entries(std::string_view page, int depth, BoltBucket& out) {
        if (depth > kBoltDepthMax)
            return make_error(Code::ResourceExhausted, "more than {} levels", kBoltDepthMax);
        DROVER_TRY(const auto header, load_struct<PageHeader>(page, 0));
        if (header.type != kBranchPage && header.type != kLeafPage)
            return make_error(Code::DataLoss, "type {}, expected a branch or a leaf", header.type);
        entries_ += header.count;
        if (entries_ > kBoltEntriesMax)
            return make_error(Code::ResourceExhausted, "more than {} entries", kBoltEntriesMax);
        for (uint64_t i = 0; i < header.count; ++i) {
            const uint64_t offset = sizeof header + i * sizeof(LeafEntry);
            if (header.type == kLeafPage) {
                DROVER_CHECK(read_leaf_entry(page, offset, depth, out));
            } else {
                DROVER_TRY(const auto entry, load_struct<BranchEntry>(page, offset));
                DROVER_CHECK(read(entry.child, depth + 1, out));
            }
        }
        return {};
    }

    Status read_leaf_entry(std::string_view page, uint64_t offset, int depth, BoltBucket& out) {
        DROVER_TRY(const auto entry, load_struct<LeafEntry>(page, offset));
        DROVER_TRY(const auto key, slice(page, offset + entry.offset, entry.key_bytes));
        DROVER_TRY(const auto value, slice(page, offset + entry.offset + key.size(), entry.value_bytes));
        const bool is_bucket = (entry.flags & kBucketFlag) != 0;
        // Entries that share their bytes could make a small file expand without bound.
        const uint64_t used = sizeof entry + key.size() + (is_bucket ? 0 : value.size());
        if (used > bytes_left_) return Error(Code::DataLoss, "entries overlap");
        bytes_left_ -= used;
        if (out.values.contains(key) || out.buckets.contains(key))
            return Error(Code::DataLoss, "a key occurs twice");
        if (!is_bucket) {
            out.values[key] = value;
            return {};
        }
        DROVER_TRY(const auto bucket, load_struct<BucketHeader>(value, 0));
        if (bucket.root != 0) return read(bucket.root, depth + 1, out.buckets[key]);
        return read_entries(value.substr(sizeof bucket), depth + 1, out.buckets[key]);
    }

    const std::string_view file_;
    const uint64_t page_bytes_;
    uint64_t bytes_left_;
    size_t entries_ = 0;
    std::set<uint64_t> seen_;
};

}  // namespace

std::string_view BoltBucket::value(std::string_view key) const {
    const auto found = values.find(key);
    return found == values.end() ? std::string_view() : found->second;
}

const BoltBucket& BoltBucket::bucket(std::string_view key) const {
    static const BoltBucket kEmpty;
    const auto found = buckets.find(key);
    return found == buckets.end() ? kEmpty : found->second;
}

Result<BoltFile> parse_bolt(std::string_view file) {
    DROVER_TRY(const auto meta, newest_meta_page(file));
    if (const auto pages = file.size() / meta.page_bytes; pages < meta.pages)
        return make_error(Code::DataLoss, "truncated: found {} pages, expected {}", pages, meta.pages);
    BoltFile out;
    out.transaction = meta.transaction;
    DROVER_CHECK(PageReader(file, meta.page_bytes).read(meta.root.root, 0, out.root));
    return out;
}

}  // namespace drover::migrate
