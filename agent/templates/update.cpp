// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/update.h"

#include <algorithm>

#include "agent/common/failpoint.h"
#include "agent/templates/env_file.h"
#include "agent/templates/vault_source.h"
#include "base/uuid.h"
#include "crypto/digest.h"
#include "model/json/json.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

using templates::Dependency;
using templates::DependencyData;

void erase_everywhere(model::Value& value, const std::vector<std::string>& names) {
    if (value.has_list_value())
        for (auto& item : *value.mutable_list_value()->mutable_values()) erase_everywhere(item, names);
    if (!value.has_map_value()) return;
    auto& fields = *value.mutable_map_value()->mutable_fields();
    for (const auto& name : names) fields.erase(name);
    for (auto& [name, item] : fields)
        if (name != "Meta") erase_everywhere(item, names);  // keys under Meta are user-defined
}

// Strips a response of the fields that change even though its data does not, such as Vault's request ID and
// the indexes of a re-registered service.
std::string stable_part(Dependency::Kind kind, const std::string& text) {
    using Kind = Dependency::Kind;
    const bool vault = kind == Kind::VaultSecret || kind == Kind::VaultSecrets;
    const bool service = kind == Kind::Service || kind == Kind::ConsulHealth || kind == Kind::ConsulConnect;
    if (!vault && !service) return text;
    auto json = model::json::parse_value(text);
    if (!json) return text;
    if (vault) {
        auto& fields = *json->mutable_map_value()->mutable_fields();
        fields.erase("request_id");
        auto& data = *fields["data"].mutable_map_value()->mutable_fields();
        // The `ttl` of a secret that Vault rotates counts down, so it differs on every read.
        if (data.contains("last_vault_rotation")) data.erase("ttl");
    } else {
        erase_everywhere(*json, {"CreateIndex", "ModifyIndex"});
        if (kind == Kind::Service)
            erase_everywhere(*json, {"Status", "Checks"});  // templates cannot see these fields
    }
    return model::json::encode_value(*json);
}

client::TemplateDigests digests_of(const TemplateOutput& output, const std::string& key) {
    auto input = crypto::hmac_sha256(key, output.vault_token);
    for (const auto& [question, answer] : output.read) {
        input += crypto::hmac_sha256(key, question.name);
        input += answer.state == DependencyData::State::Present ? '+' : '-';
        input += crypto::hmac_sha256(key, stable_part(question.kind, answer.text));
    }
    client::TemplateDigests digests;
    digests.set_input(crypto::hmac_sha256(key, input));
    digests.set_output(crypto::hmac_sha256(key, output.text));
    return digests;
}

class FileUpdater {
 public:
    FileUpdater(const model::Template& block, const TemplateUpdate& update, const TemplateTask& task,
                const TaskStore& store)
        : block_(block), update_(update), task_(task), store_(store), stored_(store.read().templates()) {}

    TemplateUpdated run(const TemplateAnswers& answers) {
        output_ = render_template(block_, task_, answers);
        auto& event = result_.event;
        event.which = update_.which;
        event.missing = output_.missing;
        for (const auto& [question, answer] : output_.read) event.dependencies.insert(question);
        if (!output_.error.empty()) {
            fail(output_.error);
        } else if (event.missing.empty()) {
            // If the template has `once = true`, hand its Vault leases to the LeaseRenewer. This must precede
            // the write: once the file exists, a restarted agent does not render the template again, so
            // nothing would renew the leases.
            if (block_.once()) renew_unwatched(store_, event.dependencies);
            if (const auto written = write(); !written) write_failed(written.error());
        }
        return std::move(result_);
    }

 private:
    uint32_t index() const { return static_cast<uint32_t>(update_.which); }
    bool has_digests() const { return stored_.digests().contains(index()); }

    void write_failed(const Error& error) {
        const bool no_space = error.system_errno() == ENOSPC || error.system_errno() == EDQUOT;
        if (!no_space || !has_digests() || update_.force) return fail(error.message());
        result_.event.error = error.message();
        result_.event.disk_full = true;
    }

    // Handles a render or write error. It fails the task only if there is no good file to keep.
    void fail(const std::string& error) {
        const bool incomplete = std::ranges::any_of(output_.read, [](const auto& entry) {
            return entry.second.state == DependencyData::State::Unknown;
        });
        if (!update_.inherited && !(has_digests() && (incomplete || !update_.force))) {
            result_.event.error = error;
            return;
        }
        result_.event.missing = {block_.dest_path()};
        if (!incomplete) result_.kept_because = error;
    }

    Status write() {
        const auto digests = digests_of(output_, stored_.digest_key());
        if (!has_digests() && update_.inherited && !update_.force) return adopt(digests);
        auto before = has_digests() ? stored_.digests().at(index()) : client::TemplateDigests();
        if (before.input() == digests.input() && !update_.force) return {};
        const bool changed = before.output() != digests.output();
        // The restart that follows would fail on a malformed file.
        if (changed && block_.envvars() && has_digests())
            if (const auto parsed = read_env_file(output_.text); !parsed) return parsed.error();
        if (changed || before.input().empty() || update_.force) {
            // Clear the stored hash of the template's input data before writing the file. Otherwise, if the
            // agent crashed after the write and the data changed back, the hash would match and the wrong
            // file would be kept.
            before.clear_input();
            if (has_digests()) save(before, false);
            DROVER_CHECK(write_template(block_, task_, output_.text));
            failpoint("template_written");
        }
        save(digests, changed && has_digests());
        return {};
    }

    // Takes over a file written by Nomad, or by an older agent that stored no digests. Different output does
    // not prove that the data changed, so the task is restarted only if the template reads a variable that is
    // newer than the file, or a secret whose previous lease nobody renews.
    Status adopt(const client::TemplateDigests& digests) {
        bool changed = false;
        const bool outdated =
            reads_variable_newer_than(template_written_at(block_, task_).value_or(INT64_MAX)) ||
            (update_.adopted && reads_expiring_secret());
        if (outdated || (!output_.read.empty() && !output_.lacks_secret)) {
            DROVER_TRY(changed, write_template(block_, task_, output_.text));
            const bool restarts = block_.change_mode().empty() || block_.change_mode() == "restart";
            if (changed && restarts && !outdated) {
                changed = false;
                result_.warning = fmt::format(
                    "Rewrote {} after an agent upgrade; restart the task if it needs the new content",
                    block_.dest_path());
            }
        }
        save(digests, changed);
        return {};
    }

    // Nomad stores no leases, so a task that it started would outlive the secret that it has.
    bool reads_expiring_secret() const {
        const auto record = store_.read();
        for (const auto& [key, held] : record.held())
            for (const auto& [question, answer] : output_.read)
                if (!held.polled() && held.lease().length() > 0 && held.text() == answer.text) return true;
        return false;
    }

    bool reads_variable_newer_than(int64_t unix_ns) const {
        return std::ranges::any_of(output_.read, [&](const auto& entry) {
            model::Variable variable;
            return entry.first.kind == Dependency::Kind::Variable &&
                   model::json::decode(entry.second.text, variable) && variable.modify_time() > unix_ns;
        });
    }

    void save(const client::TemplateDigests& digests, bool changed) {
        result_.event.changed = changed;
        store_.change([&](client::TaskSecrets& record) {
            // Save nothing if the task ended during the render, in which case its digests were removed or
            // replaced.
            if (!record.has_templates() || record.templates().digest_key() != stored_.digest_key()) return;
            (*record.mutable_templates()->mutable_digests())[index()] = digests;
            if (changed && block_.change_mode() != "noop")
                (*record.mutable_pending())[template_change_key(update_.which)] = unix_now();
        });
    }

    const model::Template& block_;
    const TemplateUpdate& update_;
    const TemplateTask& task_;
    const TaskStore& store_;
    const client::RenderedTemplates stored_;
    TemplateOutput output_;
    TemplateUpdated result_;
};

}  // namespace

std::set<size_t> open_template_digests(const TaskStore& store, const std::string& boot_id) {
    std::set<size_t> written;
    store.change([&](client::TaskSecrets& record) {
        auto& stored = *record.mutable_templates();
        if (stored.digest_key().empty() || stored.boot_id() != boot_id) {
            stored.Clear();
            stored.set_boot_id(boot_id);
            stored.set_digest_key(new_uuid());
        }
        for (const auto& [which, digests] : stored.digests()) written.insert(which);
    });
    return written;
}

std::string template_change_key(size_t which) {
    return fmt::format("template/{}", which);
}

TemplateUpdated update_template(const model::Template& block, const TemplateUpdate& update,
                                const TemplateTask& task, const TemplateAnswers& answers,
                                const TaskStore& store) {
    return FileUpdater(block, update, task, store).run(answers);
}

}  // namespace drover::agent
