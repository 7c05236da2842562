// SPDX-License-Identifier: Apache-2.0
// What the functions of a job file may reach when a person runs the CLI: files and randomness of this
// machine.
#include <dirent.h>
#include <pwd.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "base/files.h"
#include "base/strings.h"
#include "hcl/functions.h"
#include "jobspec/job.h"

extern char** environ;

namespace drover::jobspec {

namespace {

constexpr uint64_t kFileBytesMax = 16u << 20;

}  // namespace

std::string random_bytes(size_t count) {
    std::string bytes(count, '\0');
    for (size_t filled = 0; filled < count;) {
        auto got = ::getrandom(bytes.data() + filled, count - filled, 0);
        if (got > 0) filled += static_cast<size_t>(got);
    }
    return bytes;
}

namespace {

class LocalEnvironment final : public hcl::FunctionEnvironment {
 public:
    LocalEnvironment(std::string base_dir, std::string job_dir)
        : base_dir_(std::move(base_dir)), job_dir_(std::move(job_dir)) {}

    bool files_allowed() const override { return true; }
    std::string base_dir() const override { return base_dir_; }

    std::string home_dir() const override {
        if (const char* home = std::getenv("HOME"); home != nullptr && *home != '\0') return home;
        passwd entry{};
        passwd* found = nullptr;
        std::array<char, 4096> buffer{};
        getpwuid_r(getuid(), &entry, buffer.data(), buffer.size(), &found);
        return found != nullptr ? found->pw_dir : "/";
    }

    Result<std::string> read_file(const std::string& path) const override {
        auto text = drover::read_file(path, kFileBytesMax);
        if (!text) return with_hint(std::move(text).error(), path);
        return text;
    }

    bool file_exists(const std::string& path) const override {
        struct stat info {};
        return ::stat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode);
    }

    Result<std::vector<std::string>> files_below(const std::string& dir, size_t entries_max) const override {
        std::vector<std::string> found;
        if (auto read = collect(dir, "", entries_max, found); !read)
            return with_hint(std::move(read).error(), dir);
        return found;
    }

    std::string random_bytes(size_t count) const override { return jobspec::random_bytes(count); }

 private:
    // What is missing, and is where the job file is: many expect it to be looked for there.
    Error with_hint(Error error, const std::string& path) const {
        const auto name = std::filesystem::path(path).lexically_relative(base_dir_).string();
        const auto beside = std::filesystem::path(join_path(job_dir_, name)).lexically_normal();
        if (error.code() != Code::NotFound || job_dir_.empty() || !path_exists(beside)) return error;
        return make_error(error.code(),
                          "{}; paths are relative to the working directory, not to the job file: use \"{}\", "
                          "or run the command in {}",
                          error.message(), beside.lexically_relative(base_dir_).string(), job_dir_);
    }

    // Symbolic links to directories are not followed: they may lead in circles.
    static Status collect(const std::string& dir, const std::string& prefix, size_t entries_max,
                          std::vector<std::string>& found) {
        DROVER_TRY(auto names, list_dir(dir));
        for (const auto& name : names) {
            std::string path = join_path(dir, name);
            struct stat info {};
            if (::lstat(path.c_str(), &info) != 0) continue;  // gone since it was listed
            if (S_ISDIR(info.st_mode)) {
                DROVER_CHECK(collect(path, prefix + name + "/", entries_max, found));
                continue;
            }
            if (S_ISLNK(info.st_mode) && (::stat(path.c_str(), &info) != 0 || !S_ISREG(info.st_mode)))
                continue;
            if (found.size() >= entries_max)
                return make_error(Code::ResourceExhausted, "{} contains more than {} files", dir,
                                  entries_max);
            if (S_ISREG(info.st_mode)) found.push_back(prefix + name);
        }
        return {};
    }

    const std::string base_dir_;
    const std::string job_dir_;
};

}  // namespace

std::shared_ptr<const hcl::FunctionEnvironment> local_environment(std::string base_dir, std::string job_dir) {
    return std::make_shared<LocalEnvironment>(std::move(base_dir), std::move(job_dir));
}

std::map<std::string, std::string> variables_of_environment() {
    constexpr std::string_view kPrefix = "NOMAD_VAR_";
    std::map<std::string, std::string> out;
    for (char** entry = environ; entry != nullptr && *entry != nullptr; entry++) {
        std::string_view text(*entry);
        auto equals = text.find('=');
        if (equals == std::string_view::npos || !text.starts_with(kPrefix)) continue;
        out.emplace(text.substr(kPrefix.size(), equals - kPrefix.size()), text.substr(equals + 1));
    }
    return out;
}

}  // namespace drover::jobspec
