// SPDX-License-Identifier: Apache-2.0
// See job.h.
#include "migrate/codec/job.h"

#include <snappy.h>

#include "model/canonicalize.h"
#include "model/validate.h"
#include "proto/model/job.pb.h"

namespace drover::migrate {
namespace {

constexpr size_t kPayloadBytesMax = 1u << 20;  // Nomad accepts 16 KiB

Status decompress_payload(model::Job& job) {
    if (job.payload().empty()) return {};
    const std::string packed = job.payload();
    size_t size = 0;
    if (snappy::GetUncompressedLength(packed.data(), packed.size(), &size) && size <= kPayloadBytesMax &&
        snappy::Uncompress(packed.data(), packed.size(), job.mutable_payload()))
        return {};
    return make_error(Code::DataLoss, "job {:?}: expected a Snappy-compressed payload of at most {} bytes",
                      job.id(), kPayloadBytesMax);
}

void normalize_group(model::TaskGroup& group) {
    if (group.has_disconnect() && group.disconnect().lost_after() == 0)
        group.mutable_disconnect()->clear_lost_after();
    if (group.has_scaling()) {
        group.mutable_scaling()->clear_create_index();
        group.mutable_scaling()->clear_modify_index();
    }
}

}  // namespace

Status normalize_job(model::Job& job) {
    DROVER_CHECK(model::check_size(job).context(fmt::format("job {:?}", job.id())));
    DROVER_CHECK(decompress_payload(job));
    for (auto& group : *job.mutable_task_groups()) normalize_group(group);
    model::canonicalize(job);
    return {};
}

}  // namespace drover::migrate
