// SPDX-License-Identifier: Apache-2.0
// Converts Nomad's records to drover's messages. A record's keys are the JSON names of the message's fields.
#pragma once
#include <set>
#include <string>

#include "migrate/codec/msgpack.h"
#include "model/fwd.h"

namespace drover::migrate {

// Non-empty fields that drover has no place for, each as "Message.Field".
using LostFields = std::set<std::string>;
void note_lost_field(std::string_view type, std::string_view field, LostFields& lost);

// Fills an empty message of any type. Every job in it, such as an allocation's, gets the form that drover
// would have stored, so servers and clients that convert the same job agree. An error names the field.
Status fill_message(const Record& record, google::protobuf::Message& message, LostFields* lost = nullptr);

}  // namespace drover::migrate
