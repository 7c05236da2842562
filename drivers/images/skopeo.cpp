// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/skopeo.h"

#include <sys/mman.h>

#include <algorithm>

#include "base/distribution.h"
#include "base/escape.h"
#include "base/files.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "drivers/images/manifest.h"
#include "drivers/images/registries_conf.h"

namespace drover::drivers::images {
namespace {

constexpr char kPlainHttp[] = "server gave http response to https client";

struct Cause {
    std::string_view phrases;  // lowercase, separated by '|'
    Code code;                 // Unavailable is transient
    std::string_view summary;
};

// skopeo's exit code does not identify the cause. The first match applies.
constexpr Cause kCauses[] = {
    {"toomanyrequests|too many requests|statuscode: 429", Code::Unavailable,
     "the registry is limiting requests; log in to it or use a mirror"},
    {"source image rejected", Code::PermissionDenied, "the node's signature policy rejects the image"},
    {"loading trust policy|loading registries", Code::FailedPrecondition,
     "the node's configuration in /etc/containers is invalid"},
    {"unauthorized|authentication required|invalid username/password|denied:|resource is denied|"
     "403 (forbidden)|403 forbidden|http 403|statuscode: 401|statuscode: 403",
     Code::Unauthenticated, "access denied; check the image name and the credentials in `auth`"},
    {"no image found in|image operating system", Code::FailedPrecondition,
     "the image is not available for this node's platform"},
    {"manifest unknown|name unknown|blob unknown|not found|http 404|statuscode: 404", Code::NotFound,
     "image not found; check its name and tag"},
    {"digest did not match|does not match", Code::DataLoss, "the content does not match its digest"},
    {"x509:", Code::FailedPrecondition,
     "the registry's certificate is not trusted; add its CA to /etc/containers/certs.d"},
    {kPlainHttp, Code::FailedPrecondition,
     "the registry has no TLS; to allow that, mark it insecure in /etc/containers/registries.conf"},
    {"invalid reference format", Code::InvalidArgument, "invalid image name"},
    {"docker-archive:", Code::InvalidArgument, "expected an archive written by `docker save`"},
    {"exceeded maximum allowed size|unsupported", Code::InvalidArgument, "unsupported image"},
    {"dial tcp|connection reset|unexpected eof|timeout|http status: 5|from registry 5", Code::Unavailable,
     "the registry is unavailable"},
};

constexpr Cause kUnknownCause{"", Code::Unavailable, "the copy failed"};

const Cause& find_cause(std::string_view lower, std::string_view name) {
    for (const Cause& cause : kCauses)
        for (const std::string& phrase : split(cause.phrases, '|'))
            if (lower.find(phrase) != lower.npos && name.find(phrase) == name.npos) return cause;
    return kUnknownCause;
}

// Splits "(mirrors also failed: [A: ERROR]\n[B: ERROR]): REGISTRY: ERROR" by source. The registry is last.
std::vector<std::string> split_attempts(const std::string& lower) {
    const size_t end = lower.find("]): ", lower.find("(mirrors also failed: ["));
    if (end == lower.npos) return {lower};
    auto attempts = split(replace_all(lower.substr(0, end), "]\\n[", "\n"), '\n');
    attempts.push_back(lower.substr(end));
    return attempts;
}

// Extracts the message from a log line such as: time="..." level=fatal msg="text".
std::string fatal_message(std::string_view output) {
    constexpr std::string_view kStart = "level=fatal msg=\"";
    output = trim(output);
    if (const size_t at = output.find(kStart); at != output.npos) {
        output.remove_prefix(at + kStart.size());
        if (output.ends_with('"')) output.remove_suffix(1);
    }
    return replace_all(output, "\\\"", "\"");
}

}  // namespace

Result<std::string> find_skopeo() {
    if (auto path = find_program("skopeo")) return std::move(*path);
    return make_error(Code::FailedPrecondition, "skopeo is not in PATH; install it ({})",
                      install_hint("skopeo"));
}

Error explain_skopeo_error(std::string_view output, std::string_view name) {
    constexpr size_t kShownBytes = 600;
    std::string message = fatal_message(output);
    const std::string lower = to_lower(message);
    if (message.size() > kShownBytes) message.replace(0, message.size() - kShownBytes, "...");
    const std::vector<std::string> attempts = split_attempts(lower);
    const bool transient = std::any_of(attempts.begin(), attempts.end(), [&](const std::string& attempt) {
        return find_cause(attempt, name).code == Code::Unavailable;
    });
    // While one source may recover, a mirror's refusal is not final, so the registry's own error counts.
    const Cause& cause = find_cause(transient ? attempts.back() : lower, name);
    std::string summary(cause.summary);
    if (const Cause& mirror = find_cause(attempts.front(), name); &mirror != &cause)
        summary += fmt::format("; mirror: {}", mirror.summary);
    return Error(cause.code, fmt::format("{} (skopeo: {})", summary, visible(message)), Retry{transient});
}

Result<std::string> copy_image(const Copy& copy, const RunCommand& run) {
    DROVER_TRY(const std::string skopeo, find_skopeo());
    if (copy.dir.find(':') != std::string::npos)
        return make_error(Code::FailedPrecondition,
                          "skopeo cannot write to {}; use a data directory without ':'", copy.dir);
    const std::string digest_file = copy.dir + "/digest", inherited = "/proc/self/fd/3";
    // --remove-signatures applies to the copy. The source's signatures are still verified.
    std::vector<std::string> argv{skopeo,
                                  "--tmpdir=" + copy.dir,
                                  "copy",
                                  "--quiet",
                                  "--preserve-digests",
                                  "--remove-signatures",
                                  "--dest-oci-accept-uncompressed-layers",
                                  "--digestfile=" + digest_file};
    const bool archive = copy.archive_fd >= 0;
    argv.push_back((archive ? "docker-archive:" + inherited + ":" : "docker://") + copy.name);
    argv.push_back("oci:" + copy.dir);

    UniqueFd auth;  // in memory, so that no crash leaves a password on disk
    if (!archive && !copy.auth_json.empty()) {
        auth.reset(::memfd_create("auth", MFD_CLOEXEC));
        if (!auth) return Error::from_errno("memfd_create");
        DROVER_CHECK(write_all(auth.get(), copy.auth_json));
    }
    // This option and DOCKER_CONFIG keep skopeo from lending root's own `docker login` to a job.
    argv.push_back(auth ? "--src-authfile=" + inherited : "--src-no-creds");
    std::vector<std::string> environment{"DOCKER_CONFIG=" + copy.dir};
    for (char** entry = environ; *entry; ++entry)
        if (!starts_with(*entry, "DOCKER_CONFIG=")) environment.emplace_back(*entry);
    const CommandOptions options{.environment = &environment,
                                 .inherited_fd = archive ? copy.archive_fd : auth.get()};

    DROVER_TRY(CommandOutput result, run(argv, options));
    // Docker also accepts plain HTTP on loopback.
    if (result.exit_code != 0 && is_loopback_registry(copy.registry) &&
        to_lower(result.error_output).find(kPlainHttp) != std::string::npos) {
        argv.emplace_back("--src-tls-verify=false");
        DROVER_TRY(result, run(argv, options));
    }
    if (result.exit_code != 0) return explain_skopeo_error(result.error_output, copy.name);
    DROVER_TRY(const std::string digest, read_file(digest_file));
    return parse_digest(trim(digest));
}

}  // namespace drover::drivers::images
