// SPDX-License-Identifier: Apache-2.0
// Brings a template's file up to date. Digests (hashes) of the data that a template read and of its output
// are stored after each render. The template counts as changed only if both differ, so timestamps, random
// values and edits on disk do not restart the task.
#pragma once
#include <set>
#include <string>

#include "agent/integrations/common/task_store.h"
#include "agent/templates/render.h"

namespace drover::agent {

// Initializes the task's stored template digests, which are hashes used to detect changes. Digests from
// before the host's last reboot are discarded. Returns the indexes of the templates that still have digests;
// their files are already written.
std::set<size_t> open_template_digests(const TaskStore& store, const std::string& boot_id);

// Returns the key of a template's pending change in the TaskStore.
std::string template_change_key(size_t which);

struct TemplateUpdate {
    size_t which = 0;
    bool force = false;      // write the file even if its data is unchanged
    bool inherited = false;  // the file dates from before an agent restart and was not rendered since
    bool adopted = false;    // Nomad started the task
};
struct TemplateUpdated {
    watch_event::Rendered event;
    std::string warning;       // if not empty, shown to the user as a task event
    std::string kept_because;  // the error, if the last good file was kept
};

// Renders one template and writes its file if needed. Blocking. An agent crash cannot lose a change: it is
// either stored as pending in `store`, or detected again by the next render.
TemplateUpdated update_template(const model::Template& block, const TemplateUpdate& update,
                                const TemplateTask& task, const TemplateAnswers& answers,
                                const TaskStore& store);

}  // namespace drover::agent
