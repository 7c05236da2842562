// SPDX-License-Identifier: Apache-2.0
// Brings a template's file up to date. A template has changed only if both the data that it read and its
// output differ from the stored digests, so timestamps, random values and edits on disk cause no restart.
#pragma once
#include <set>
#include <string>

#include "agent/integrations/common/task_store.h"
#include "agent/templates/render.h"

namespace drover::agent {

// Prepares the task's digests, and returns the templates that were written since this boot.
std::set<size_t> open_template_digests(const TaskStore& store, const std::string& boot_id);

// Returns the key of a template's pending change in the TaskStore.
std::string template_change_key(size_t which);

struct TemplateUpdate {
    size_t which = 0;
    bool force = false;      // write the file even if its data is unchanged
    bool inherited = false;  // an earlier agent wrote the file, and this one has not rendered it yet
};
struct TemplateUpdated {
    watch_event::Rendered event;
    std::string warning;  // for a task event
};

// Blocking. After a crash at any point, a change is either pending or detected again.
TemplateUpdated update_template(const model::Template& block, const TemplateUpdate& update,
                                const TemplateTask& task, const TemplateAnswers& answers,
                                const TaskStore& store);

}  // namespace drover::agent
