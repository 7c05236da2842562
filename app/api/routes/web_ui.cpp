// SPDX-License-Identifier: Apache-2.0
#include "api/routes/web_ui.h"

#include <zlib.h>

#include "api/server/exchange.h"
#include "api/server/services.h"
#include "base/strings.h"
#include "base/uuid.h"

namespace drover::api {
namespace {

// Builds the Content-Security-Policy. The nonce allows the style elements that the editor and terminal
// create; it does not cover scripts.
std::string content_security_policy(const std::map<std::string, std::string>& configured,
                                    std::string_view nonce) {
    constexpr std::pair<const char*, const char*> kDefaults[] = {
        {"default-src", "'none'"}, {"script-src", "'self'"},     {"style-src", "'self'"},
        {"img-src", "'self'"},     {"connect-src", "'self'"},    {"base-uri", "'none'"},
        {"form-action", "'none'"}, {"frame-ancestors", "'none'"}};
    std::vector<std::string> directives;
    for (const auto& [name, default_sources] : kDefaults) {
        const auto found = configured.find(name);
        std::string sources = found == configured.end() ? default_sources : found->second;
        // Do not add the nonce to 'none' or 'unsafe-inline', because browsers would then ignore those
        // keywords.
        if (std::string_view(name) == "style-src" && sources != "'none'" &&
            sources.find("'unsafe-inline'") == std::string::npos)
            sources += fmt::format(" 'nonce-{}'", nonce);
        directives.push_back(fmt::format("{} {}", name, sources));
    }
    return join(directives, "; ");
}

std::string content_type_of(std::string_view name) {
    if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
    if (name.ends_with(".css")) return "text/css; charset=utf-8";
    if (name.ends_with(".svg")) return "image/svg+xml";
    return "text/plain; charset=utf-8";
}

// Decompresses a file for clients that do not accept gzip.
std::optional<std::string> gunzip(std::string_view packed) {
    constexpr int kGzipOnly = MAX_WBITS + 16;
    z_stream stream{};
    if (inflateInit2(&stream, kGzipOnly) != Z_OK) return std::nullopt;
    std::vector<Bytef> input(packed.begin(), packed.end());
    std::vector<Bytef> piece(64 << 10);
    stream.next_in = input.data();
    stream.avail_in = static_cast<uInt>(input.size());
    std::string plain;
    int status = Z_OK;
    while (status == Z_OK) {
        stream.next_out = piece.data();
        stream.avail_out = static_cast<uInt>(piece.size());
        status = inflate(&stream, Z_NO_FLUSH);
        plain.append(piece.begin(), piece.end() - stream.avail_out);
    }
    inflateEnd(&stream);
    if (status != Z_STREAM_END) return std::nullopt;
    return plain;
}

void send_ui_file(const ExchangePtr& exchange, const PageFile& file) {
    Response response;
    response.content_type = content_type_of(file.name);
    response.headers = {
        {"Cache-Control", file.name.starts_with("assets/") ? "max-age=31536000, immutable" : "no-cache"},
        {"Vary", "Accept-Encoding"},
        {"X-Content-Type-Options", "nosniff"}};
    if (exchange->request.header("accept-encoding").find("gzip") != std::string::npos) {
        response.headers.emplace_back("Content-Encoding", "gzip");
        response.body = file.bytes;
    } else if (auto plain = gunzip(file.bytes)) {
        response.body = std::move(*plain);
    } else {
        return exchange->fail(500, fmt::format("web UI file {} is corrupt", file.name));
    }
    exchange->reply(std::move(response));
}

void send_ui_index(const ExchangePtr& exchange, const PageFile& index) {
    const auto nonce = replace_all(new_uuid(), "-", "");
    Response response;
    response.content_type = "text/html; charset=utf-8";
    response.headers = {
        {"Content-Security-Policy", content_security_policy(exchange->services.options.page_policy, nonce)},
        {"Cache-Control", "no-store"},
        {"Referrer-Policy", "same-origin"},
        {"X-Content-Type-Options", "nosniff"}};
    response.body = replace_all(std::string(index.bytes), kPageNonce, nonce);
    exchange->reply(std::move(response));
}

void redirect_to_ui(const ExchangePtr& exchange) {
    Response response;
    response.status = 307;
    response.content_type.clear();
    response.headers = {{"Location", "/ui/"}};
    exchange->reply(std::move(response));
}

// Paths that match no file get index.html, for client-side routing.
void handle_ui_request(const ExchangePtr& exchange) {
    const auto& request = exchange->request;
    if (request.method != "GET" && request.method != "HEAD") return exchange->fail(405, "Invalid method");
    if (request.segments.size() < 2) return redirect_to_ui(exchange);
    const auto files = exchange->services.options.page;
    const auto name = join({request.segments.begin() + 1, request.segments.end()}, "/");
    const auto index = std::ranges::find(files, std::string_view("index.html"), &PageFile::name);
    const auto file = std::ranges::find(files, std::string_view(name), &PageFile::name);
    if (file != files.end() && file != index) return send_ui_file(exchange, *file);
    if (index == files.end() || name.starts_with("assets/")) return exchange->fail(404, "");
    send_ui_index(exchange, *index);
}

}  // namespace

bool serve_web_ui(const ExchangePtr& exchange) {
    const auto& segments = exchange->request.segments;
    const bool root = segments.empty() || (segments.size() == 1 && segments[0].empty());
    if (exchange->services.options.page.empty() || (!root && segments[0] != "ui")) return false;
    handle_ui_request(exchange);
    return true;
}

}  // namespace drover::api
