// SPDX-License-Identifier: Apache-2.0
#include "http/system_cas.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <sys/stat.h>

#include <set>

#include "base/files.h"
#include "base/strings.h"

namespace drover::http {
namespace {

constexpr uint64_t kCaFileBytesMax = 16U << 20U;

std::vector<std::string> system_ca_files() {
    std::vector<std::string> files = {
        X509_get_default_cert_file(),       "/etc/ssl/certs/ca-certificates.crt",
        "/etc/pki/tls/certs/ca-bundle.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
        "/etc/ssl/ca-bundle.pem",           "/etc/ssl/cert.pem"};
    std::vector<std::string> dirs = {X509_get_default_cert_dir(), "/etc/ssl/certs", "/etc/pki/tls/certs"};
    if (const char* file = std::getenv("SSL_CERT_FILE"); file != nullptr && *file != '\0') files = {file};
    if (const char* list = std::getenv("SSL_CERT_DIR"); list != nullptr && *list != '\0')
        dirs = split(list, ':');
    for (const std::string& dir : dirs)
        if (const auto names = list_dir(dir))
            for (const std::string& name : *names) files.push_back(join_path(dir, name));
    return files;
}

}  // namespace

std::vector<tls::X509Ptr> system_cas() {
    constexpr std::string_view kBegin = "-----BEGIN ";
    // Most certificates are in several files, each with several links, and parsing is slow.
    std::set<std::pair<dev_t, ino_t>> files;
    std::set<std::string> blocks;
    std::vector<tls::X509Ptr> found;
    for (const std::string& path : system_ca_files()) {
        struct stat info {};
        if (::stat(path.c_str(), &info) != 0 || !S_ISREG(info.st_mode) ||
            !files.emplace(info.st_dev, info.st_ino).second)
            continue;
        const std::string text = read_file(path, kCaFileBytesMax).value_or("");
        for (size_t at = text.find(kBegin), next = 0; at != text.npos; at = next) {
            next = text.find(kBegin, at + 1);
            const std::string block = text.substr(at, next - at);
            if (!blocks.insert(block.substr(0, block.find("-----END "))).second) continue;
            const std::unique_ptr<BIO, decltype(&BIO_free)> bio(
                BIO_new_mem_buf(block.data(), static_cast<int>(block.size())), BIO_free);
            const auto no_password = [](char*, int, int, void*) { return -1; };
            if (X509* ca = PEM_read_bio_X509_AUX(bio.get(), nullptr, no_password, nullptr))
                found.emplace_back(ca);
        }
    }
    ERR_clear_error();
    return found;
}

}  // namespace drover::http
