// SPDX-License-Identifier: Apache-2.0
// MessagePack of an HCL value, byte for byte as Nomad's host writes it: plugins' decoders are strict about
// number forms. Called by config_schema.cpp.
#include "agent/host/config_schema.h"
#include "hcl/value.h"
#include "plugin-sdk/wire/msgpack_writer.h"

namespace drover::agent {
namespace {

void write_msgpack(sdk::MsgpackWriter& out, const hcl::Value& v) {
    DROVER_ASSERT(v.is_known());  // every variable of a plugin's config is known
    if (v.is_null()) return out.null();
    switch (v.kind()) {
        case hcl::Kind::Any:
            return out.null();
        case hcl::Kind::Bool:
            return out.boolean(v.as_bool());
        case hcl::Kind::Number:
            if (const auto integer = v.as_number().to_int64()) return out.integer(*integer);
            if (v.as_number().fits_double_exactly()) return out.float64(v.as_number().to_double());
            return out.string(v.as_number().text());
        case hcl::Kind::String:
            return out.string(v.as_string());
        case hcl::Kind::List:
        case hcl::Kind::Set:
        case hcl::Kind::Tuple:
            out.array(v.as_sequence().size());
            for (const auto& element : v.as_sequence()) write_msgpack(out, element);
            return;
        case hcl::Kind::Map:
        case hcl::Kind::Object:
            out.map(v.as_mapping().size());
            for (const auto& [key, element] : v.as_mapping()) {
                out.string(key);
                write_msgpack(out, element);
            }
            return;
    }
}

}  // namespace

std::string encode_msgpack(const hcl::Value& value) {
    sdk::MsgpackWriter writer;
    write_msgpack(writer, value);
    return writer.take();
}

}  // namespace drover::agent
