// SPDX-License-Identifier: Apache-2.0
#include "drivers/java/java_command.h"

#include <sys/stat.h>

#include <algorithm>

#include "base/files.h"
#include "base/strings.h"

namespace drover::drivers {
namespace {

bool any_starts_with(const std::vector<std::string>& options,
                     std::initializer_list<std::string_view> prefixes) {
    return std::any_of(options.begin(), options.end(), [&](const std::string& option) {
        return std::any_of(prefixes.begin(), prefixes.end(),
                           [&](std::string_view prefix) { return starts_with(option, prefix); });
    });
}

std::vector<std::string> all_jvm_options(const sdk::TaskConfig& task, const JavaTaskConfig& config) {
    std::vector<std::string> all = config.jvm_options;
    for (const char* name : {"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"})
        if (auto found = task.env.find(name); found != task.env.end())
            for (const std::string& option : split(found->second, ' ')) all.emplace_back(trim(option));
    return all;
}

// Returns true if the user has set a maximum heap size. A file of options is assumed to set one.
bool chooses_heap(const std::vector<std::string>& options) {
    return any_starts_with(
        options, {"-Xmx", "-XX:MaxHeapSize=", "-XX:MaxRAM", "-XX:Flags=", "-XX:VMOptionsFile=", "@"});
}

// Parses a decimal size such as "512m" or "2G", and rounds it up.
std::optional<int64_t> jvm_size_mb(std::string_view size) {
    constexpr uint64_t kMb = 1 << 20, kBytesMax = uint64_t{1} << 62;
    if (size.empty()) return std::nullopt;
    const size_t unit = std::string_view("kKmMgGtT").find(size.back());
    size_t shift = 0;
    if (unit != std::string_view::npos) {
        shift = 10 * (unit / 2 + 1);
        size.remove_suffix(1);
    }
    const auto number = parse_uint(size);
    if (!number || *number > kBytesMax >> shift) return std::nullopt;
    return static_cast<int64_t>(((*number << shift) + kMb - 1) / kMb);
}

// Returns the largest initial or minimum heap size, 0 if none is set, or nullopt if one cannot be parsed.
std::optional<int64_t> initial_heap_mb(const std::vector<std::string>& options) {
    int64_t largest = 0;
    for (const std::string_view option : options)
        for (const std::string_view prefix : {"-Xms", "-XX:InitialHeapSize=", "-XX:MinHeapSize="}) {
            if (!option.starts_with(prefix)) continue;
            const auto size = jvm_size_mb(option.substr(prefix.size()));
            if (!size) return std::nullopt;
            largest = std::max(largest, *size);
        }
    return largest;
}

std::string absolute(const std::string& path, const std::string& work_dir) {
    return path[0] == '/' ? path : join_path(work_dir, path);
}

Status check_jar(const std::string& jar, const std::string& work_dir, const std::vector<ViewEntry>& view) {
    const std::string path = absolute(jar, work_dir);
    const auto file = find_in_view(path, view);
    if (!file) return make_error(Code::NotFound, "jar_path: \"{}\" does not exist", path);
    if (!S_ISREG(file->mode))
        return make_error(Code::InvalidArgument, "jar_path: \"{}\" is not a regular file", path);
    return {};
}

// Where all of the class path are directories, a missing class is seen at once; archives are the JVM's to
// read, and without a class path it may be one of the JVM's own.
Status check_class(const JavaTaskConfig& config, const std::string& work_dir,
                   const std::vector<ViewEntry>& view) {
    if (config.class_path.empty() || config.class_name.find('/') != std::string::npos ||
        any_starts_with(config.jvm_options,
                        {"-cp", "-classpath", "--class-path", "-p", "--module", "-m", "@"}))
        return {};
    const std::string file = replace_all(config.class_name, ".", "/") + ".class";
    std::vector<std::string> tried;
    for (const std::string& entry : split(config.class_path, ':')) {
        if (ends_with(entry, ".jar") || ends_with(entry, ".zip") || ends_with(entry, "*")) return {};
        const std::string dir = entry.empty() || entry == "." ? work_dir : absolute(entry, work_dir);
        if (find_in_view(join_path(dir, file), view)) return {};
        tried.push_back(dir);
    }
    return make_error(Code::NotFound, "class: \"{}\": no {} in {}", config.class_name, file,
                      join(tried, ", "));
}

}  // namespace

int64_t java_heap_mb(int64_t memory_mb) {
    return std::clamp(memory_mb - 256, memory_mb / 2, memory_mb * 3 / 4);
}

Result<std::vector<std::string>> java_arguments(const sdk::TaskConfig& task, const JavaTaskConfig& config,
                                                const std::string& work_dir,
                                                const std::vector<ViewEntry>& view) {
    std::vector<std::string> out;
    const int64_t memory_mb = std::max(task.resources.memory_mb, task.resources.memory_max_mb);
    const auto options = all_jvm_options(task, config);
    // The JVM refuses a maximum below its initial heap.
    if (const auto initial_mb = initial_heap_mb(options);
        memory_mb > 0 && initial_mb && !chooses_heap(options))
        out.push_back(fmt::format("-Xmx{}m", std::max(java_heap_mb(memory_mb), *initial_mb)));
    out.insert(out.end(), config.jvm_options.begin(), config.jvm_options.end());
    if (!config.class_path.empty()) out.insert(out.end(), {"-cp", config.class_path});
    if (!config.jar_path.empty()) {
        if (!config.class_name.empty())
            return make_error(Code::InvalidArgument, "jar_path, class: expected one of the two, found both");
        DROVER_CHECK(check_jar(config.jar_path, work_dir, view));
        out.insert(out.end(), {"-jar", config.jar_path});
    } else if (!config.class_name.empty()) {
        if (config.class_name[0] == '-')
            return make_error(Code::InvalidArgument, "class: expected a name, found \"{}\"",
                              config.class_name);
        DROVER_CHECK(check_class(config, work_dir, view));
        out.push_back(config.class_name);
    } else {
        return make_error(Code::InvalidArgument, "jar_path, class: expected one of the two, found neither");
    }
    out.insert(out.end(), config.args.begin(), config.args.end());
    return out;
}

std::optional<JavaVersion> parse_java_version(const std::string& output) {
    const std::vector<std::string> lines = split(output, '\n');
    for (size_t i = 0; i + 2 < lines.size(); ++i) {
        size_t at = lines[i].find(" version \"");
        if (at == std::string::npos) continue;
        at += 10;
        size_t end = lines[i].find('"', at);
        if (end == std::string::npos) continue;
        return JavaVersion{lines[i].substr(at, end - at), std::string(trim(lines[i + 1])),
                           std::string(trim(lines[i + 2]))};
    }
    return std::nullopt;
}

}  // namespace drover::drivers
