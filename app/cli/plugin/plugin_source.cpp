// SPDX-License-Identifier: Apache-2.0
#include "cli/plugin/plugin_source.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <filesystem>

#include "agent/host/install_plan.h"
#include "base/files.h"
#include "base/strings.h"
#include "cli/output/format.h"
#include "http/download.h"
#include "http/retry.h"

namespace drover::cli {
namespace {

constexpr uint64_t kPluginBytesMax = uint64_t{1} << 30;
constexpr int kPluginRedirectsMax = 10;
constexpr int64_t kPluginDownloadNs = kHour;
constexpr int64_t kPluginProgressNs = 2 * kSecond;

Status copy_plugin(const std::string& path, int target) {
    const UniqueFd source(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!source) return Error::from_errno("open");
    std::string buffer(1 << 20, '\0');
    for (uint64_t total = 0;;) {
        const ssize_t got = ::read(source.get(), buffer.data(), buffer.size());
        if (got < 0) return Error::from_errno("read");
        if (got == 0) return {};
        total += static_cast<uint64_t>(got);
        if (total > kPluginBytesMax)
            return make_error(Code::ResourceExhausted, "it has more than {} bytes", kPluginBytesMax);
        DROVER_CHECK(write_all(target, {buffer.data(), static_cast<size_t>(got)}));
    }
}

Status download_plugin(const std::string& url, int target, Streams& io) {
    http::ClientOptions client_options;
    client_options.proxy = http::ProxyOptions::from_environment();
    const http::Client client(std::move(client_options));
    http::Request request;
    request.url = url;
    request.redirects_max = kPluginRedirectsMax;

    http::RetryPolicy policy;
    policy.deadline = mono_now() + kPluginDownloadNs;
    policy.on_retry = [&](const Error& cause, int64_t) { io.warn_line("Retrying: " + cause.message()); };
    http::Retrier retrier(policy, nullptr);
    http::Headers headers;
    uint64_t received_max = 0;
    int64_t reported_at = mono_now();
    http::DownloadOptions options;
    options.bytes_max = kPluginBytesMax;
    options.deadline = policy.deadline;
    options.on_response = [&](const http::Exchange& response) { headers = response.headers(); };
    options.progress = [&](uint64_t received, uint64_t total) {
        if (received > received_max) retrier.reset();
        received_max = std::max(received_max, received);
        if (mono_now() - reported_at < kPluginProgressNs) return;
        reported_at = mono_now();
        io.err(
            fmt::format("  {}{}\n", format_bytes(received), total > 0 ? " of " + format_bytes(total) : ""));
    };
    for (http::ContentVersion version;; headers.clear()) {
        auto done = http::download(client, request, target, version, options);
        if (done) return {};
        DROVER_CHECK(retrier.wait(std::move(done).error(), headers));
    }
}

}  // namespace

Result<PluginSource> PluginSource::parse(const std::string& argument) {
    PluginSource source;
    source.location = argument;
    source.is_url = argument.find("://") != std::string::npos;
    if (source.is_url) {
        DROVER_TRY(auto url, http::parse_url(argument));
        url.target = url.target.substr(0, url.target.find('?'));
        source.shown = url.text();
    } else {
        std::error_code error;
        source.shown = std::filesystem::absolute(argument, error).lexically_normal();
        if (error) return Error::from_errno(fmt::format("{:?}", argument), error.value());
    }
    source.file_name = source.shown.substr(source.shown.rfind('/') + 1);
    if (!agent::is_plugin_file_name(source.file_name)) source.file_name = "plugin";
    return source;
}

Status PluginSource::fetch(const std::string& target, Streams& io) const {
    const UniqueFd file(::open(target.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!file) return Error::from_errno("create " + target);
    if (is_url) io.err(fmt::format("Downloading {}\n", shown));
    DROVER_CHECK((is_url ? download_plugin(location, file.get(), io) : copy_plugin(location, file.get()))
                     .context(shown));
    if (::fchmod(file.get(), 0755) != 0 || ::fsync(file.get()) != 0)
        return Error::from_errno("write " + target);
    return {};
}

}  // namespace drover::cli
