// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/manifest.h"

#include "base/escape.h"
#include "base/hex.h"
#include "base/json.h"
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

Status check_layer_count(size_t count) {
    if (count <= kLayersMax) return {};
    return make_error(Code::ResourceExhausted, "the image has {} layers, expected at most {}", count,
                      kLayersMax);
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

Result<Manifest> parse_manifest(std::string_view text) {
    const auto document = try_parse_json(text);
    const auto* version = member_at(document, "schemaVersion");
    if (!version || *version != 2)
        return make_error(Code::InvalidArgument,
                          "manifest: expected schema version 2; push the image again with a current tool");
    Manifest manifest;
    DROVER_TRY(manifest.config,
               parse_digest(text_at(document, "config", "digest")).context("manifest: config"));
    const auto* layers = member_at(document, "layers");
    if (!layers || !layers->is_array()) return manifest;
    DROVER_CHECK(check_layer_count(layers->size()));
    for (const auto& layer : *layers) {
        DROVER_TRY(auto blob, parse_digest(text_at(layer, "digest")).context("manifest: layers"));
        manifest.blobs.push_back(std::move(blob));
    }
    return manifest;
}

Result<Configuration> parse_configuration(std::string_view text) {
    const auto document = try_parse_json(text);
    if (text_at(document, "rootfs", "type") != "layers")
        return make_error(Code::InvalidArgument, "not a container image: its configuration lists no layers");
    const std::string os = text_at(document, "os"), architecture = text_at(document, "architecture");
    if ((!os.empty() && os != "linux") ||
        (!architecture.empty() && architecture != kArchitecture && architecture != kArchitecture32))
        return make_error(Code::FailedPrecondition, "the image is built for {}/{}, but this node is linux/{}",
                          excerpt(os), excerpt(architecture), kArchitecture);

    Configuration out;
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
