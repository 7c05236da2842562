// SPDX-License-Identifier: Apache-2.0
#include "http/curl_library.h"

#include <dlfcn.h>
#include <openssl/ssl.h>

#include <mutex>

namespace drover::http {
namespace {

constexpr unsigned kCurlVersionMin = CURL_VERSION_BITS(7, 87, 0);  // the first that can abandon a DNS lookup

Result<CurlLibrary> open_curl() {
    const auto unusable = [](std::string_view why) {
        return make_error(Code::FailedPrecondition,
                          "cannot use libcurl ({}); install libcurl 7.87 or later, built with OpenSSL (on "
                          "Debian: libcurl4)",
                          why);
    };
    void* const handle = ::dlopen("libcurl.so.4", RTLD_LAZY | RTLD_LOCAL);
    if (handle == nullptr) return unusable(::dlerror());
    CurlLibrary curl;
    bool complete = true;
    const auto bind = [&]<class Function>(Function*& function, const char* name) {
        function = reinterpret_cast<Function*>(::dlsym(handle, name));
        complete = complete && function != nullptr;
    };
    bind(curl.easy_init, "curl_easy_init");
    bind(curl.easy_cleanup, "curl_easy_cleanup");
    bind(curl.easy_reset, "curl_easy_reset");
    bind(curl.easy_setopt, "curl_easy_setopt");
    bind(curl.easy_getinfo, "curl_easy_getinfo");
    bind(curl.easy_recv, "curl_easy_recv");
    bind(curl.easy_send, "curl_easy_send");
    bind(curl.easy_strerror, "curl_easy_strerror");
    bind(curl.multi_init, "curl_multi_init");
    bind(curl.multi_cleanup, "curl_multi_cleanup");
    bind(curl.multi_setopt, "curl_multi_setopt");
    bind(curl.multi_add_handle, "curl_multi_add_handle");
    bind(curl.multi_remove_handle, "curl_multi_remove_handle");
    bind(curl.multi_socket_action, "curl_multi_socket_action");
    bind(curl.multi_info_read, "curl_multi_info_read");
    bind(curl.multi_timeout, "curl_multi_timeout");
    bind(curl.global_init, "curl_global_init");
    bind(curl.version_info, "curl_version_info");
    if (!complete || curl.global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        return unusable("it did not initialize");
    const auto* info = curl.version_info(CURLVERSION_NOW);
    // TlsClient configures libcurl's OpenSSL objects, so both must use the same OpenSSL.
    const std::string_view tls = info->ssl_version != nullptr ? info->ssl_version : "no TLS";
    if (info->version_num < kCurlVersionMin ||
        !tls.starts_with(fmt::format("OpenSSL/{}.", OPENSSL_VERSION_MAJOR)))
        return unusable(fmt::format("found {} with {}", info->version, tls));
    // A statically linked OpenSSL is a second copy, whose objects may have another layout.
    decltype(&TLS_method) curls_method = nullptr;
    bind(curls_method, "TLS_method");
    if (curls_method == nullptr || curls_method() != TLS_method())
        return make_error(
            Code::FailedPrecondition,
            "cannot use libcurl, because this program has its own copy of OpenSSL; link it with "
            "the shared library instead");
    return curl;
}

}  // namespace

Result<const CurlLibrary*> load_curl() {
    static std::mutex mutex;
    static std::optional<CurlLibrary> library;
    const std::lock_guard lock(mutex);
    if (!library) {
        DROVER_TRY(library, open_curl());
    }
    return &*library;
}

}  // namespace drover::http
