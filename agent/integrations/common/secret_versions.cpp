// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/secret_versions.h"

#include <algorithm>

namespace drover::agent {

void add_secret_version(client::TaskSecrets& record, const std::string& source,
                        const std::vector<std::string>& values) {
    auto& versions = *record.mutable_redacted();
    auto& newest = *versions.Add();
    newest.set_source(source);
    for (const auto& value : values) newest.add_values(value);
    size_t bytes = newest.ByteSizeLong();
    int of_source = 1;
    for (int i = versions.size() - 2; i >= 0; --i) {
        const auto& older = versions[i];
        const bool superseded =
            older.source() == source &&
            (std::equal(values.begin(), values.end(), older.values().begin(), older.values().end()) ||
             ++of_source > kSecretVersionsMax);
        const size_t size = older.ByteSizeLong();
        if (superseded || bytes + size > kSecretVersionsBytesMax)
            versions.DeleteSubrange(i, 1);
        else
            bytes += size;
    }
}

std::vector<std::string> values_to_redact(const client::TaskSecrets& record) {
    std::vector<std::string> values;
    for (const auto& version : record.redacted())
        values.insert(values.end(), version.values().begin(), version.values().end());
    for (const auto& [use, token] : record.tokens()) values.push_back(token.secret());
    for (const auto& token : record.over()) values.push_back(token.secret());
    for (const auto& entry : record.environment().secrets()) values.push_back(entry.value());
    return values;
}

}  // namespace drover::agent
