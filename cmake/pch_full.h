// SPDX-License-Identifier: Apache-2.0
// Precompiled header of the rooms that talk: std + Asio + protobuf + the model's messages.
#pragma once
#include "pch_std.h"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>

#include <google/protobuf/message.h>

#include "proto/agent/config.pb.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/cluster.pb.h"
#include "proto/cluster/home.pb.h"
#include "proto/model/autopilot.pb.h"
#include "proto/model/host_volume.pb.h"
#include "proto/model/login.pb.h"
#include "proto/model/model.pb.h"
#include "proto/model/quota.pb.h"
#include "proto/model/scaling.pb.h"

namespace drover::pch {

// See pch_templates.h.
inline void use_asio_and_protobuf(boost::asio::io_context& io, model::Job& job,
                                  const std::function<void()>& work) {
    auto strand = boost::asio::make_strand(io);
    boost::asio::post(strand, work);
    boost::asio::steady_timer timer(strand);
    timer.expires_after(std::chrono::seconds(1));
    timer.async_wait([](boost::system::error_code) {});
    timer.cancel();
    (*job.mutable_meta())[job.id()] = job.meta().find(job.id())->second;
    use_values<std::unique_ptr<google::protobuf::Message>, model::Value, model::Job, model::Allocation>();
}

}  // namespace drover::pch
