// SPDX-License-Identifier: Apache-2.0
#include "agent/host/config_check.h"

#include <mutex>
#include <optional>

#include "agent/host/config_schema.h"

namespace drover::agent {
namespace {

std::optional<ConfigSchema> compiled_schema(const std::string& serialized) {
    constexpr size_t kSchemasMax = 64;
    static std::mutex mutex;
    static auto* known = new std::map<std::string, std::optional<ConfigSchema>>;
    const std::lock_guard lock(mutex);
    if (const auto found = known->find(serialized); found != known->end()) return found->second;
    if (known->size() >= kSchemasMax) known->clear();
    auto schema = ConfigSchema::parse(serialized);
    return (*known)[serialized] = schema ? std::optional(std::move(*schema)) : std::nullopt;
}

}  // namespace

Status check_task_config(const std::string& schema, const model::MapValue& config,
                         const std::map<std::string, std::string>& places) {
    const auto compiled = compiled_schema(schema);
    return compiled ? compiled->check(config, places) : Status();
}

}  // namespace drover::agent
