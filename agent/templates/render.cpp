// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/render.h"

#include <fcntl.h>

#include <algorithm>
#include <charconv>

#include "agent/allocdir/task_files.h"
#include "agent/templates/env_file.h"
#include "agent/templates/limits.h"
#include "base/files.h"
#include "base/strings.h"
#include "proto/model/model.pb.h"
#include "template/limits.h"
#include "template/template.h"

namespace drover::agent {
namespace {

constexpr uint64_t kFileBytesMax = templates::kSourceBytesMax;

Result<ConfinedPath> anywhere_on_host(const std::string& path) {
    DROVER_TRY(auto root, Directory::open("/"));
    return ConfinedPath{std::move(root), path};
}

// Resolves a block's source or destination relative to the task directory. Absolute paths refer to the host
// only if the file sandbox is disabled.
Result<ConfinedPath> place(const std::string& written, const TemplateTask& task, std::string_view what) {
    const auto path = task.host_path(written);
    if (!task.confined && starts_with(path, "/")) return anywhere_on_host(path);
    auto inside = path_in_alloc(task.name, path);
    if (!inside)
        return std::move(inside).error().context(
            fmt::format("template {} path escapes alloc directory", what));
    return confine(task.alloc_dir, *inside, /*create=*/inside->find('/') != std::string::npos);
}

// Resolves a path for the `file` function, which may read the task directory and the shared alloc directory.
// Accepts both host paths and the task's view of them.
Result<ConfinedPath> file_place(const std::string& name, const TemplateTask& task) {
    if (!task.confined) return anywhere_on_host(name);
    Result<std::string> path = make_error(Code::PermissionDenied, "'{}' is outside of sandbox", name);
    const auto below = [&](const std::string& folder) {
        return !folder.empty() && starts_with(name, folder + "/");
    };
    for (const auto* variable : {"NOMAD_TASK_DIR", "NOMAD_SECRETS_DIR", "NOMAD_ALLOC_DIR"})
        if (const auto own = task.variable(variable).value_or(""); below(own))
            path = path_in_alloc(task.name,
                                 task.host_path(fmt::format("${{{}}}", variable)) + name.substr(own.size()));
    if (below(task.alloc_dir)) path = path_in_alloc(task.name, ".." + name.substr(task.alloc_dir.size()));
    const auto folder = path ? path->substr(0, path->find('/')) : "";
    if (folder != task.name && folder != "alloc")
        return make_error(Code::PermissionDenied, "'{}' is outside of sandbox", name);
    return confine(task.alloc_dir, *path);
}

// Overwrites an existing file outside the task's standard directories, and returns whether it changed. Such
// a file may be bind-mounted by itself, so the task would not see a file that is renamed over it.
Result<bool> overwrite_mounted_file(const ConfinedPath& at, const TemplateTask& task, std::string_view text) {
    const auto file = at.root.find(at.path, Links::Inside);
    const auto task_dir = fmt::format("{}/{}/", task.alloc_dir, task.name);
    if (!file || file->link_count != 1 || !file->path.starts_with(task_dir)) return false;
    for (const char* directory : {"local/", "secrets/", "tmp/"})
        if (file->path.starts_with(task_dir + directory)) return false;
    if (const auto old = file->read(text.size()); old && *old == text) return false;
    const auto fd = file->open(O_WRONLY);
    if (!fd) return false;  // a running executable, for example, can only be replaced
    // Reserve the space first, so that a full disk leaves the old content.
    const auto size = static_cast<off_t>(text.size());
    if (::fallocate(fd->get(), FALLOC_FL_KEEP_SIZE, 0, size) != 0 && (errno == ENOSPC || errno == EDQUOT))
        return Error::from_errno("reserve space");
    DROVER_CHECK(write_all(fd->get(), text));
    if (::ftruncate(fd->get(), size) != 0) return Error::from_errno("truncate");
    return true;
}

class TaskSources : public templates::Sources {
 public:
    TaskSources(const TemplateTask& task, const TemplateAnswers& answers, TemplateOutput& output)
        : task_(task), answers_(answers), output_(output) {}

    Result<templates::DependencyData> lookup(const templates::Dependency& question) override {
        if (const auto known = output_.read.find(question); known != output_.read.end()) return known->second;
        bytes_ += question.name.size();
        DROVER_CHECK(check_template_dependencies(output_.read.size() + 1, bytes_));
        auto& read = output_.read[question];
        if (question.kind == templates::Dependency::Kind::File) {
            read.state = templates::DependencyData::State::Absent;
            DROVER_TRY(read, file(question.name));
        } else if (const auto found = answers_.find(question); found != answers_.end()) {
            read = found->second;
        }
        bytes_ += read.text.size();
        return read;
    }
    std::optional<std::string> environment(std::string_view name) override {
        auto value = task_.variable(name);
        if (name == "VAULT_TOKEN") output_.vault_token = value.value_or("");
        output_.lacks_secret |=
            value ? value->find("${secret.") != value->npos : name.starts_with("NOMAD_TOKEN");
        return value;
    }
    int64_t now() override { return unix_now(); }
    Result<std::vector<InterfaceAddress>> addresses() override { return interface_addresses(); }
    std::string job_namespace() override { return task_.job_namespace; }

 private:
    Result<templates::DependencyData> file(const std::string& name) const {
        DROVER_TRY(const auto inside, file_place(name, task_));
        auto text = inside.root.read(inside.path, kFileBytesMax, Links::Inside);
        if (text)
            return templates::DependencyData{templates::DependencyData::State::Present, std::move(*text)};
        if (text.error().code() == Code::NotFound)
            return templates::DependencyData{templates::DependencyData::State::Absent};
        return std::move(text).error();
    }

    const TemplateTask& task_;
    const TemplateAnswers& answers_;
    TemplateOutput& output_;
    size_t bytes_ = 0;  // size of output_.read
};

// Returns the mode and owner for a template's file. The mode never includes setuid or setgid, because the job
// chooses both the file's content and its owner.
Permissions permissions_of(const model::Template& block, std::optional<Owner> user) {
    mode_t mode = 0644;
    const auto& perms = block.perms();
    std::from_chars(perms.data(), perms.data() + perms.size(), mode, 8);
    Owner owner = user.value_or(Owner{::geteuid(), ::getegid()});
    if (block.has_uid() && block.uid() >= 0) owner.uid = static_cast<uid_t>(block.uid());
    if (block.has_gid() && block.gid() >= 0) owner.gid = static_cast<gid_t>(block.gid());
    if (user && owner.uid == user->uid && owner.uid != 0) mode |= S_IRUSR;
    return {mode & 01777, owner};
}

Status render(const model::Template& block, const TemplateTask& task, const TemplateAnswers& answers,
              TemplateOutput& out) {
    DROVER_CHECK(place(block.dest_path(), task, "destination"));
    auto text = block.embedded_tmpl();
    if (!block.source_path().empty()) {
        DROVER_TRY(const auto source, place(block.source_path(), task, "source"));
        DROVER_TRY(
            text,
            source.root.read(source.path, kFileBytesMax, Links::Inside).context("failed to read template"));
    }
    templates::Options options;
    if (!block.left_delim().empty()) options.open = block.left_delim();
    if (!block.right_delim().empty()) options.close = block.right_delim();
    if (block.err_missing_key()) options.missing_key = templates::MissingKey::Error;
    options.denied = task.denied;
    const auto name = block.source_path().empty() ? "(dynamic)" : block.source_path();
    DROVER_TRY(const auto parsed,
               templates::Template::parse(std::move(text), options, templates::job_functions())
                   .context(name + ": parse"));
    TaskSources sources(task, answers, out);
    DROVER_TRY(auto rendered, parsed.render(&sources).context(name + ": execute"));
    out.text = std::move(rendered.text);
    out.missing = std::move(rendered.missing);
    return {};
}

}  // namespace

TemplateOutput render_template(const model::Template& block, const TemplateTask& task,
                               const TemplateAnswers& answers) {
    TemplateOutput out;
    if (Status done = render(block, task, answers, out); !done) out.error = done.error().message();
    return out;
}

Result<bool> write_template(const model::Template& block, const TemplateTask& task, const std::string& text) {
    DROVER_TRY(const auto at, place(block.dest_path(), task, "destination"));
    const auto user = at.root.path() == "/" ? std::nullopt : task_file_owner(task.alloc_dir, task.name);
    const auto permissions = permissions_of(block, user);
    const auto what = "error rendering " + block.dest_path();
    bool changed = false;
    if (task.has_mounted_files) {
        DROVER_TRY(changed, overwrite_mounted_file(at, task, text).context(what));
    }
    DROVER_TRY(const bool replaced, update_file(at, text, permissions, user).context(what));
    changed = changed || replaced;
    if (::geteuid() == 0) return changed;
    if (const auto file = at.root.find(at.path, Links::Inside); file && file->owner != permissions.owner)
        return make_error(Code::PermissionDenied, "{}: this uid and gid need an agent that runs as root",
                          what);
    return changed;
}

std::optional<int64_t> template_written_at(const model::Template& block, const TemplateTask& task) {
    const auto at = place(block.dest_path(), task, "destination");
    if (!at) return std::nullopt;
    const auto file = at->root.find(at->path, Links::Inside);
    return file ? std::optional(file->modified_ns) : std::nullopt;
}

std::string file_version(const std::string& name, const TemplateTask& task) {
    const auto inside = file_place(name, task);
    if (!inside) return "";
    const auto file = inside->root.find(inside->path, Links::Inside);
    return file ? fmt::format("{} {} {}", file->inode, file->size, file->modified_ns) : "";
}

Result<std::map<std::string, std::string>> template_environment(const model::Template& block,
                                                                const TemplateTask& task) {
    DROVER_TRY(const auto at, place(block.dest_path(), task, "destination"));
    DROVER_TRY(const auto text, at.root.read(at.path, kFileBytesMax, Links::Inside));
    return read_env_file(text).context(fmt::format("error parsing env template \"{}\"", block.dest_path()));
}

}  // namespace drover::agent
