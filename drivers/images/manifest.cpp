// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/manifest.h"

#include <strings.h>

#include <algorithm>
#include <array>

#include "base/escape.h"
#include "base/hex.h"
#include "base/json.h"
#include "base/strings.h"
#include "crypto/digest.h"
#include "drivers/images/limits.h"

namespace drover::drivers::images {
namespace {

#ifdef __aarch64__
constexpr std::string_view kArchitecture = "arm64", kArchitecture32 = "arm";
#else
constexpr std::string_view kArchitecture = "amd64", kArchitecture32 = "386";
#endif

std::string excerpt(std::string_view text) {
    return visible(text.substr(0, 100));
}

std::vector<std::string> keys_at(const nlohmann::json& in, const char* key) {
    std::vector<std::string> keys;
    if (const auto* object = member_at(in, key); object && object->is_object())
        for (const auto& item : object->items()) keys.push_back(item.key());
    return keys;
}

// The keys that are read. Those of the first list contain further such keys, and the others the user's data.
constexpr std::array kSectionKeys{"config", "layers", "manifests", "platform", "rootfs"};
constexpr std::array kValueKeys{"architecture",  "diff_ids",   "digest",  "mediaType",    "os",
                                "schemaVersion", "size",       "type",    "urls",         "variant",
                                "Cmd",           "Entrypoint", "Env",     "ExposedPorts", "Labels",
                                "StopSignal",    "User",       "Volumes", "WorkingDir"};

void correct_key_case(nlohmann::json& object, const char* key) {
    if (object.contains(key)) return;
    for (const auto& [found, value] : object.items()) {
        if (::strcasecmp(found.c_str(), key) != 0) continue;
        object[key] = std::move(value);
        return;
    }
}

// Like Docker, accepts keys in any case.
nlohmann::json parse_document(std::string_view text) {
    auto document = try_parse_json(text);
    for (std::vector<nlohmann::json*> pending{&document}; !pending.empty();) {
        auto& node = *pending.back();
        pending.pop_back();
        if (node.is_array())
            for (auto& element : node) pending.push_back(&element);
        if (!node.is_object()) continue;
        for (const char* key : kValueKeys) correct_key_case(node, key);
        for (const char* key : kSectionKeys) {
            correct_key_case(node, key);
            if (node.contains(key)) pending.push_back(&node[key]);
        }
    }
    return document;
}

Status check_layer_count(size_t count) {
    if (count <= kLayersMax) return {};
    return make_error(Code::ResourceExhausted, "the image has {} layers, expected at most {}", count,
                      kLayersMax);
}

std::string normalize_architecture(std::string_view name) {
    const std::string lower = to_lower(name);
    if (lower == "x86_64" || lower == "x86-64") return "amd64";
    if (lower == "aarch64") return "arm64";
    if (lower == "armhf" || lower == "armel") return "arm";
    return lower == "i386" ? "386" : lower;
}

// Returns the "ARCHITECTURE/VARIANT" pairs that this node runs, best first. The baseline precedes the
// optimized variants, so that a tag means the same image on all nodes of an architecture.
std::vector<std::string> runnable_variants() {
#ifdef __aarch64__
    return {"arm64/", "arm64/v8", "arm64/8", "arm64/v8.0", "arm/v8", "arm/v7", "arm/", "arm/v6", "arm/v5"};
#else
    std::vector<std::string> variants{"amd64/", "amd64/v1"};
    if (__builtin_cpu_supports("sse4.2") && __builtin_cpu_supports("popcnt"))
        variants.emplace_back("amd64/v2");
    if (__builtin_cpu_supports("avx2") && __builtin_cpu_supports("bmi2") && __builtin_cpu_supports("fma"))
        variants.emplace_back("amd64/v3");
    if (__builtin_cpu_supports("avx512bw") && __builtin_cpu_supports("avx512dq") &&
        __builtin_cpu_supports("avx512vl"))
        variants.emplace_back("amd64/v4");
    variants.emplace_back("386/");
    return variants;
#endif
}

Result<Blob> parse_blob(const nlohmann::json& descriptor, uint64_t bytes_max) {
    DROVER_TRY(std::string digest, parse_digest(text_at(descriptor, "digest")));
    const auto* size = member_at(descriptor, "size");
    if (!size || !size->is_number_unsigned())
        return make_error(Code::InvalidArgument, "sha256:{} has no size", digest);
    if (size->get<uint64_t>() > bytes_max)
        return make_error(Code::ResourceExhausted, "the image is too large: {} bytes exceed the limit",
                          size->get<uint64_t>());
    return Blob{std::move(digest), size->get<uint64_t>(), !strings_at(descriptor, "urls").empty()};
}

// Accepts any mixture of the two formats. The unpacker recognizes the compression by the content.
Status check_layer_type(const std::string& type) {
    const bool is_layer = type.empty() || type.starts_with("application/vnd.oci.image.layer.") ||
                          type.starts_with("application/vnd.docker.image.rootfs.");
    if (is_layer && !type.ends_with("+encrypted")) return {};
    return make_error(
        Code::InvalidArgument,
        "unsupported image: found a layer of type \"{}\", expected an unencrypted OCI or Docker layer",
        excerpt(type));
}

}  // namespace

std::string sha256_hex(std::string_view bytes) {
    return hex(crypto::sha256(bytes));
}

Result<std::string> parse_digest(std::string_view text) {
    constexpr std::string_view kPrefix = "sha256:";
    if (text.starts_with(kPrefix) && text.size() == kPrefix.size() + 64 &&
        text.find_first_not_of("0123456789abcdef", kPrefix.size()) == text.npos)
        return std::string(text.substr(kPrefix.size()));
    return make_error(Code::InvalidArgument, "expected a SHA-256 digest, found \"{}\"", excerpt(text));
}

Status verify_digest(const std::string& found, const std::string& expected) {
    if (found == expected) return {};
    return make_error(Code::DataLoss,
                      "the content does not match its digest: found sha256:{}, expected sha256:{}", found,
                      expected);
}

std::string node_platform() {
    return fmt::format("linux/{}", kArchitecture);
}

std::optional<std::vector<std::string>> parse_index(std::string_view text) {
    const auto document = parse_document(text);
    const auto* entries = member_at(document, "manifests");
    if (!entries || !entries->is_array()) return std::nullopt;
    const std::vector<std::string> variants = runnable_variants();
    std::multimap<size_t, std::string> ranked;
    for (const auto& entry : *entries) {
        const auto digest = parse_digest(text_at(entry, "digest"));
        const std::string type = text_at(entry, "mediaType"), os = text_at(entry, "platform", "os"),
                          architecture = normalize_architecture(text_at(entry, "platform", "architecture"));
        if (!digest || (!type.empty() && std::ranges::count(kManifestTypes, type) == 0)) continue;
        if (!os.empty() && os != "linux") continue;
        const auto match =
            std::ranges::find(variants, architecture + "/" + text_at(entry, "platform", "variant"));
        // An entry without a platform, such as a nested index, comes last.
        if (match != variants.end() || architecture.empty())
            ranked.emplace(static_cast<size_t>(match - variants.begin()), *digest);
    }
    std::vector<std::string> digests;
    for (auto& [rank, digest] : ranked) digests.push_back(std::move(digest));
    return digests;
}

Result<Manifest> parse_manifest(std::string_view text) {
    const auto document = parse_document(text);
    if (document.is_discarded())
        return make_error(Code::InvalidArgument,
                          "manifest: the JSON is invalid, or has too many levels or elements");
    const auto* version = member_at(document, "schemaVersion");
    if (!version || *version != 2)
        return make_error(Code::InvalidArgument,
                          "manifest: expected schema version 2; push the image again with a current tool");
    Manifest manifest;
    const auto* config = member_at(document, "config");
    if (!config) return make_error(Code::InvalidArgument, "not a container image: it has no configuration");
    DROVER_TRY(manifest.config, parse_blob(*config, kDocumentBytesMax).context("manifest: config"));
    const auto* layers = member_at(document, "layers");
    if (!layers || !layers->is_array()) return manifest;
    DROVER_CHECK(check_layer_count(layers->size()));
    uint64_t bytes_left = kDownloadBytesMax;
    for (const auto& layer : *layers) {
        DROVER_CHECK(check_layer_type(text_at(layer, "mediaType")));
        DROVER_TRY(Blob blob, parse_blob(layer, bytes_left).context("manifest: layers"));
        bytes_left -= blob.size;
        manifest.layers.push_back(std::move(blob));
    }
    return manifest;
}

Result<Configuration> parse_configuration(std::string_view text) {
    const auto document = parse_document(text);
    if (text_at(document, "rootfs", "type") != "layers")
        return make_error(Code::InvalidArgument, "not a container image: its configuration lists no layers");
    const std::string os = text_at(document, "os"),
                      architecture = normalize_architecture(text_at(document, "architecture"));
    if (!os.empty() && os != "linux")
        return make_error(Code::FailedPrecondition, "the image is built for {}/{}, but this node is {}",
                          excerpt(os), excerpt(architecture), node_platform());

    Configuration out;
    // The label may be wrong, or the node may emulate the architecture.
    if (!architecture.empty() && architecture != kArchitecture && architecture != kArchitecture32)
        out.foreign_platform = "linux/" + excerpt(architecture);
    const auto layers = strings_at(document, "rootfs", "diff_ids");
    DROVER_CHECK(check_layer_count(layers.size()));
    // Unlike the OCI specification, this hashes the lowest layer's ID too, so that no diff ID is a chain ID.
    std::string chain;
    for (const std::string& layer : layers) {
        DROVER_TRY(auto diff_id, parse_digest(layer).context("image configuration: diff_ids"));
        chain = sha256_hex(chain + " " + diff_id);
        out.chain_ids.push_back(chain);
        out.diff_ids.push_back(std::move(diff_id));
    }
    if (const auto* config = member_at(document, "config"))
        out.container = {.user = text_at(*config, "User"),
                         .working_dir = text_at(*config, "WorkingDir"),
                         .stop_signal = text_at(*config, "StopSignal"),
                         .entrypoint = strings_at(*config, "Entrypoint"),
                         .cmd = strings_at(*config, "Cmd"),
                         .env = strings_at(*config, "Env"),
                         .volumes = keys_at(*config, "Volumes"),
                         .exposed_ports = keys_at(*config, "ExposedPorts"),
                         .labels = map_at(*config, "Labels")};
    return out;
}

}  // namespace drover::drivers::images
