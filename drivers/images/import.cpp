// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/import.h"

#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <map>
#include <memory>

#include "base/files.h"
#include "base/image_ref.h"
#include "base/json.h"
#include "drivers/images/limits.h"

namespace drover::drivers::images {
namespace {

constexpr size_t kImportEntriesMax = 100'000;
constexpr size_t kImportPathBytesMax = 255;
constexpr size_t kImportNamesMax = 1000;
constexpr int kImportIndexDepthMax = 4;

// An element of the manifest.json of `docker save`.
struct ArchivedImage {
    std::string config;
    std::vector<std::string> layers, names;
};

Error not_an_image_archive(std::string_view problem) {
    return make_error(Code::InvalidArgument, "expected an archive from `docker save` or an OCI archive: {}",
                      problem);
}

// Returns true if an index's entry has no platform, or this node's.
bool suits_this_node(const nlohmann::json& descriptor) {
    if (!member_at(descriptor, "platform")) return true;
    utsname host{};
    ::uname(&host);
    const std::string machine = host.machine, found = text_at(descriptor, "platform", "architecture");
    const std::string native = machine == "x86_64" ? "amd64" : machine == "aarch64" ? "arm64" : machine;
    return text_at(descriptor, "platform", "os") == "linux" && (found == native || found == machine);
}

std::string archived_blob_path(const nlohmann::json& descriptor) {
    std::string digest = text_at(descriptor, "digest");
    std::ranges::replace(digest, ':', '/');
    return "blobs/" + digest;
}

// Returns the array in[key], or an empty one.
const nlohmann::json& archived_list(const nlohmann::json& in, const char* key) {
    static const nlohmann::json none = nlohmann::json::array();
    const auto* list = member_at(in, key);
    return list && list->is_array() ? *list : none;
}

Result<std::string> import_name(const std::string& text) {
    DROVER_TRY(const ImageRef image, parse_image(text));
    if (!image.digest.empty())
        return make_error(Code::InvalidArgument,
                          "expected a name with a tag, found {:?}; an import cannot verify a digest", text);
    return fully_qualified(image).text();
}

// Copies the tar entries to a new archive, and appends a manifest.json of its own. That file is all that an
// OCI layout lacks to be read like the output of `docker save`.
class ArchiveReceiver {
 public:
    ArchiveReceiver(const std::function<Result<std::string>()>& read,
                    const std::function<Status()>& reserve_space)
        : read_(read), reserve_space_(reserve_space) {}
    // Keeps libarchive from padding an unfinished entry, which may have gigabytes left.
    ~ArchiveReceiver() { io_ = Error(Code::Cancelled, "abandoned"); }

    Result<ReceivedArchive> run(const std::string& dir, const std::string& name) {
        if (!name.empty()) DROVER_CHECK(import_name(name));  // before the upload
        file_.reset(::open(dir.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
        if (!file_) return Error::from_errno("create a file in " + dir);
        DROVER_CHECK(copy_entries());
        DROVER_TRY(auto images, saved_manifest_.empty() ? oci_images() : saved_images());
        DROVER_TRY(auto names, assign_names(images, name));
        DROVER_CHECK(append_manifest(images));
        ::lseek(file_.get(), 0, SEEK_SET);
        return ReceivedArchive{std::move(file_), std::move(names)};
    }

 private:
    struct Extent {
        uint64_t offset, bytes;
    };

    static la_ssize_t on_read(archive* /*in*/, void* context, const void** data) {
        auto& self = *static_cast<ArchiveReceiver*>(context);
        if (self.io_) self.io_ = self.next_piece();
        *data = self.piece_.data();
        return self.io_ ? static_cast<la_ssize_t>(self.piece_.size()) : -1;
    }

    static la_ssize_t on_write(archive* /*out*/, void* context, const void* data, size_t size) {
        auto& self = *static_cast<ArchiveReceiver*>(context);
        if (self.io_) self.io_ = self.append({static_cast<const char*>(data), size});
        return self.io_ ? static_cast<la_ssize_t>(size) : -1;
    }

    Status next_piece() {
        piece_.clear();
        if (input_ended_) return {};
        DROVER_TRY(piece_, read_());
        input_ended_ = piece_.empty();
        return {};
    }

    Status append(std::string_view bytes) {
        if ((written_ += bytes.size()) > kDownloadBytesMax)
            return make_error(Code::ResourceExhausted, "the archive expands to more than {} GiB",
                              kDownloadBytesMax >> 30);
        DROVER_CHECK(reserve_space_());
        return write_all(file_.get(), bytes);
    }

    // Returns the error of a callback, or else libarchive's.
    Error failure(archive* source) const {
        if (!io_) return io_.error();
        const char* text = archive_error_string(source);
        return not_an_image_archive(text ? text : "it is damaged");
    }

    Status copy_entries() {
        archive_read_support_filter_gzip(in_.get());
        archive_read_support_filter_zstd(in_.get());
        archive_read_support_format_tar(in_.get());
        archive_write_set_format_pax_restricted(out_.get());
        archive_write_set_bytes_per_block(out_.get(),
                                          0);  // unbuffered, so that written_ is an entry's offset
        if (archive_write_open(out_.get(), this, nullptr, on_write, nullptr) != ARCHIVE_OK)
            return failure(out_.get());
        if (archive_read_open(in_.get(), this, nullptr, on_read, nullptr) != ARCHIVE_OK)
            return failure(in_.get());
        for (size_t count = 0;; ++count) {
            archive_entry* entry = nullptr;
            const int got = archive_read_next_header(in_.get(), &entry);
            if (got == ARCHIVE_EOF) break;
            if (got != ARCHIVE_OK && got != ARCHIVE_WARN) return failure(in_.get());
            if (count == kImportEntriesMax)
                return not_an_image_archive(fmt::format("it has more than {} files", kImportEntriesMax));
            DROVER_CHECK(copy_entry(entry));
        }
        while (!input_ended_) DROVER_CHECK(next_piece());  // padding
        return {};
    }

    Status copy_entry(archive_entry* entry) {
        std::string path = archive_entry_pathname(entry) ? archive_entry_pathname(entry) : "";
        if (path.starts_with("./")) path.erase(0, 2);
        const auto bytes = static_cast<uint64_t>(archive_entry_size(entry));
        const bool is_manifest = path == "manifest.json";
        if (is_manifest) {
            if (bytes > kDocumentBytesMax) return not_an_image_archive("manifest.json is too large");
            saved_manifest_.clear();
        } else {
            archive_entry_sparse_clear(entry);
            if (archive_write_header(out_.get(), entry) < ARCHIVE_WARN) return failure(out_.get());
            if (bytes <= kDocumentBytesMax && path.size() <= kImportPathBytesMax)
                documents_[path] = {written_, bytes};
        }
        for (;;) {
            const la_ssize_t got = archive_read_data(in_.get(), block_.data(), block_.size());
            if (got < 0) return failure(in_.get());
            if (got == 0) return {};
            const auto size = static_cast<size_t>(got);
            if (is_manifest)
                saved_manifest_.append(block_, 0, size);
            else if (archive_write_data(out_.get(), block_.data(), size) < 0)
                return failure(out_.get());
        }
    }

    Result<nlohmann::json> document(const std::string& path) const {
        const auto found = documents_.find(path);
        if (found == documents_.end()) return not_an_image_archive(fmt::format("{:?} is missing", path));
        std::string text(found->second.bytes, '\0');
        if (::pread(file_.get(), text.data(), text.size(), static_cast<off_t>(found->second.offset)) < 0)
            return Error::from_errno("read the archive");
        auto parsed = try_parse_json(text);
        if (!parsed.is_object()) return not_an_image_archive(fmt::format("{:?} is not a JSON object", path));
        return Result<nlohmann::json>(tl::in_place, std::move(parsed));
    }

    Result<std::vector<ArchivedImage>> saved_images() const {
        const auto manifest = try_parse_json(saved_manifest_);
        if (!manifest.is_array()) return not_an_image_archive("manifest.json is not a JSON array");
        std::vector<ArchivedImage> images;
        for (const auto& one : manifest)
            images.push_back(
                {text_at(one, "Config"), strings_at(one, "Layers"), strings_at(one, "RepoTags")});
        return images;
    }

    Result<std::vector<ArchivedImage>> oci_images() const {
        if (!documents_.contains("index.json"))
            return not_an_image_archive("it has neither manifest.json nor index.json");
        DROVER_TRY(const auto index, document("index.json"));
        std::vector<ArchivedImage> images;
        for (const auto& descriptor : archived_list(index, "manifests")) {
            if (!suits_this_node(descriptor)) continue;
            if (images.size() == kImportNamesMax) return too_many_names();
            DROVER_TRY(auto image, oci_image(descriptor, 0));
            std::string name = text_at(descriptor, "annotations", "io.containerd.image.name");
            if (name.empty()) name = text_at(descriptor, "annotations", "org.opencontainers.image.ref.name");
            if (name.find_first_of(":/") != std::string::npos) image.names = {name};  // or it is only a tag
            images.push_back(std::move(image));
        }
        return images;
    }

    Result<ArchivedImage> oci_image(const nlohmann::json& descriptor, int depth) const {
        DROVER_TRY(const auto manifest, document(archived_blob_path(descriptor)));
        if (const auto* config = member_at(manifest, "config")) {
            const auto& layers = archived_list(manifest, "layers");
            if (layers.size() > kLayersMax)
                return make_error(Code::InvalidArgument, "found {} layers, expected at most {}",
                                  layers.size(), kLayersMax);
            ArchivedImage image{archived_blob_path(*config), {}, {}};
            for (const auto& layer : layers) image.layers.push_back(archived_blob_path(layer));
            return image;
        }
        if (depth == kImportIndexDepthMax) return not_an_image_archive("its indexes are nested too deeply");
        for (const auto& inner : archived_list(manifest, "manifests"))
            if (suits_this_node(inner)) return oci_image(inner, depth + 1);
        return no_image();
    }

    static Error no_image() {
        return Error(Code::InvalidArgument, "the archive has no image for this node's platform");
    }
    static Error too_many_names() {
        return make_error(Code::InvalidArgument, "the archive has more than {} image names", kImportNamesMax);
    }

    static Result<std::vector<std::string>> assign_names(std::vector<ArchivedImage>& images,
                                                         const std::string& name) {
        if (images.empty()) return no_image();
        if (!name.empty() && images.size() > 1)
            return make_error(Code::InvalidArgument, "-name needs an archive with one image, found {}",
                              images.size());
        if (!name.empty()) images[0].names = {name};
        std::vector<std::string> all;
        for (ArchivedImage& image : images) {
            if (image.names.empty())
                return Error(Code::InvalidArgument,
                             "an image in the archive has no name; import it by itself, with -name");
            for (std::string& one : image.names) {
                DROVER_TRY(one, import_name(one));
                if (all.size() == kImportNamesMax) return too_many_names();
                if (std::ranges::count(all, one) == 0) all.push_back(one);
            }
        }
        return all;
    }

    Status append_manifest(const std::vector<ArchivedImage>& images) {
        auto manifest = nlohmann::json::array();
        for (const ArchivedImage& image : images)
            manifest.push_back(
                {{"Config", image.config}, {"Layers", image.layers}, {"RepoTags", image.names}});
        const std::string text = dump_json(manifest);
        const std::unique_ptr<archive_entry, void (*)(archive_entry*)> entry(archive_entry_new(),
                                                                             archive_entry_free);
        archive_entry_set_pathname(entry.get(), "manifest.json");
        archive_entry_set_mode(entry.get(), AE_IFREG | 0644);
        archive_entry_set_size(entry.get(), static_cast<la_int64_t>(text.size()));
        if (archive_write_header(out_.get(), entry.get()) != ARCHIVE_OK ||
            archive_write_data(out_.get(), text.data(), text.size()) < 0 ||
            archive_write_close(out_.get()) != ARCHIVE_OK)
            return failure(out_.get());
        return {};
    }

    const std::function<Result<std::string>()>& read_;
    const std::function<Status()>& reserve_space_;
    UniqueFd file_;
    uint64_t written_ = 0;
    Status io_;  // the first error of a callback
    bool input_ended_ = false;
    std::string piece_, saved_manifest_, block_ = std::string(256 << 10, '\0');
    std::map<std::string, Extent> documents_;  // the small files, by path
    const std::unique_ptr<archive, int (*)(archive*)> in_{archive_read_new(), archive_read_free};
    const std::unique_ptr<archive, int (*)(archive*)> out_{archive_write_new(), archive_write_free};
};

}  // namespace

Result<ReceivedArchive> receive_archive(const std::string& dir,
                                        const std::function<Result<std::string>()>& read,
                                        const std::string& name,
                                        const std::function<Status()>& reserve_space) {
    return ArchiveReceiver(read, reserve_space).run(dir, name);
}

}  // namespace drover::drivers::images
