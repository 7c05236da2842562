// SPDX-License-Identifier: Apache-2.0
// A read-only tree for the JSON and XML responses of cloud APIs. A missing member reads as empty.
#pragma once
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace drover::cloud {

// An XML element or a JSON member. A JSON array becomes one child per item, all with the array's name.
struct Document {
    std::string name;
    std::string text;  // JSON numbers and booleans are text too
    std::vector<Document> children;

    const Document& operator[](std::string_view child) const;  // the first child of that name
    std::vector<const Document*> all(std::string_view child) const;
};

// Both return DataLoss for malformed or deeply nested input, and never quote it.
Result<Document> parse_json(const std::string& text);  // expects an object
// Expects the root element `root`, unless that is empty. Rejects a DTD.
Result<Document> parse_xml(const std::string& text, std::string_view root);

}  // namespace drover::cloud
