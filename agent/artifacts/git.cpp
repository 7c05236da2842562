// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/git.h"

#include "base/files.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

constexpr uint64_t kKnownHostsMax = 4u << 20;

std::string quoted(const std::string& word) {
    return "'" + replace_all(word, "'", "'\\''") + "'";
}

// Builds GIT_SSH_COMMAND. Paths are explicit, because the staging user has no home directory.
Result<std::string> ssh_command(const Source& source, const Staging& staging) {
    const char* const home = ::getenv("HOME");
    const auto known_hosts = join_path(home ? home : "/root", ".ssh/known_hosts");
    // trusted path: the agent's home
    const std::string known = read_file(known_hosts, kKnownHostsMax).value_or("");
    DROVER_TRY(const std::string hosts, staging.write("home/known_hosts", known));
    std::string command =
        "ssh -o BatchMode=yes -o ConnectTimeout=30 -o ServerAliveInterval=15 -o UserKnownHostsFile=" +
        quoted(hosts);
    const std::string encoded = source.parameter("sshkey");
    if (encoded.empty()) return command;
    const auto key = base64_decode(encoded);
    if (!key) return make_error(Code::InvalidArgument, "sshkey: expected the private key in base64");
    DROVER_TRY(const std::string file, staging.write("home/key", *key));
    return command + " -o IdentitiesOnly=yes -i " + quoted(file);
}

// Removes the URL's credentials from git's output.
std::string without_password(const std::string& text, const std::string& url) {
    const size_t begin = url.find("://") + 3, end = url.find('@', begin);
    if (end == std::string::npos || end > url.find('/', begin)) return text;
    return replace_all(text, url.substr(begin, end - begin + 1), "");
}

}  // namespace

Result<Directory> clone_repository(const Source& source, const Staging& staging, Sandbox where,
                                   bool insecure) {
    const std::string ref = source.parameter("ref"), depth = source.parameter("depth");
    if (starts_with(ref, "-"))
        return make_error(Code::InvalidArgument, "ref \"{}\" is not a valid branch, tag or commit", ref);
    if (!depth.empty() && parse_uint(depth).value_or(0) == 0)
        return make_error(Code::InvalidArgument, "depth \"{}\" is not a positive integer", depth);
    DROVER_TRY(const std::string home, staging.make_dir("home"));
    DROVER_TRY(const std::string ssh, ssh_command(source, staging));
    auto& environment = where.environment;
    environment.push_back("HOME=" + home);
    environment.push_back("TMPDIR=" + home);
    environment.push_back("GIT_SSH_COMMAND=" + ssh);
    // Disable prompts, forbid submodules that use local paths or commands, and abort transfers that stall for
    // a minute.
    for (const char* entry :
         {"GIT_TERMINAL_PROMPT=0", "GIT_ASKPASS=/bin/true", "GIT_ALLOW_PROTOCOL=http:https:ssh:git",
          "GIT_HTTP_LOW_SPEED_LIMIT=1", "GIT_HTTP_LOW_SPEED_TIME=60", "GIT_AUTHOR_NAME=drover",
          "GIT_AUTHOR_EMAIL=drover", "GIT_COMMITTER_NAME=drover", "GIT_COMMITTER_EMAIL=drover"})
        environment.emplace_back(entry);
    if (insecure) environment.emplace_back("GIT_SSL_NO_VERIFY=true");

    where.dir = staging.dir();
    where.user = staging.user();
    const std::string repository = join_path(staging.dir(), "repository");
    const auto git = [&](std::vector<std::string> arguments) -> Status {
        arguments.insert(arguments.begin(), {"run", "git"});
        auto done = run_confined(where, std::move(arguments));
        if (done) return {};
        return Error(done.error().code(), without_password(done.error().message(), source.url), Retry::Yes);
    };
    std::vector<std::string> clone{"clone", "--quiet", "--recurse-submodules"};
    if (!depth.empty()) {
        clone.insert(clone.end(), {"--depth", depth});
        if (!ref.empty()) clone.insert(clone.end(), {"--branch", ref});
    }
    clone.insert(clone.end(), {"--", source.url, repository});
    DROVER_CHECK(git(std::move(clone)));
    if (!ref.empty() && depth.empty()) {
        DROVER_CHECK(git({"-C", repository, "checkout", "--quiet", ref, "--"}));
        DROVER_CHECK(git({"-C", repository, "submodule", "--quiet", "update", "--init", "--recursive"}));
    }
    return staging.directory().subdir("repository");
}

}  // namespace drover::agent
