// SPDX-License-Identifier: Apache-2.0
#include "api/routes/multiregion.h"

#include "base/strings.h"
#include "proto/cluster/regions.pb.h"

namespace drover::api {
namespace {

// Sends an RPC to each of a job's regions in turn, and stops at the first error. The region that the request
// addresses goes first, so an invalid job usually fails before any region has stored it.
template <class Response, class Request>
class RegionFanout : public std::enable_shared_from_this<RegionFanout<Response, Request>> {
 public:
    RegionFanout(ExchangePtr exchange, std::string_view method, Request request, const model::Job& job)
        : exchange_(std::move(exchange)), method_(method), request_(std::move(request)) {
        regions_.push_back(request_.write().region());
        const auto& own = regions_[0].empty() ? job.region() : request_.write().region();
        for (const auto& region : job.multiregion().regions())
            if (region.name() != own) regions_.push_back(region.name());
    }

    void call_region(size_t at) {
        if (at == regions_.size()) return answer_json(exchange_, response_);
        auto request = request_;
        request.mutable_write()->set_region(regions_[at]);
        // The first region has accepted the request's age. A later refusal would leave the change half
        // applied.
        if (at > 0) request.mutable_write()->clear_request_time();
        if constexpr (requires { request.enforce_index(); })
            // Check the job's modify index only in the first region, because each region has its own indexes.
            if (at > 0) request.clear_enforce_index();
        ports::call<Response>(exchange_->cluster(), method_, std::move(request),
                              [self = this->shared_from_this(), at](Result<Response> response) {
                                  if (!response) return self->fail(at, response.error());
                                  self->merge(at, std::move(*response));
                                  self->call_region(at + 1);
                              });
    }

 private:
    // Keeps the first region's response, and adds warnings that differ in other regions.
    void merge(size_t at, Response response) {
        if (at == 0) {
            response_ = std::move(response);
        } else if constexpr (requires { response.warnings(); }) {
            auto& warnings = *response_.mutable_warnings();
            if (warnings.find(response.warnings()) == std::string::npos)
                warnings += fmt::format("{}region {:?}: {}", warnings.empty() ? "" : "\n\n", regions_[at],
                                        response.warnings());
        }
    }

    void fail(size_t at, const Error& error) {
        if (at == 0) return exchange_->fail(error);
        const std::vector<std::string> left(regions_.begin() + static_cast<std::ptrdiff_t>(at),
                                            regions_.end());
        exchange_->fail(
            make_error(error.code(),
                       "region {:?}: {}\nThe change was applied in the other regions, but not in {}: "
                       "fix the error and retry",
                       regions_[at], error.message(), join(left, ", ")));
    }

    const ExchangePtr exchange_;
    const std::string_view method_;
    const Request request_;
    std::vector<std::string> regions_;
    Response response_;
};

}  // namespace

void register_everywhere(const ExchangePtr& exchange, cluster::JobRegisterRequest request) {
    ask<cluster::RegionListResponse>(
        exchange, "Regions.List", cluster::StatusRequest(), [request](const ExchangePtr& on, auto& known) {
            const std::vector<std::string> names(known.names().begin(), known.names().end());
            for (const auto& region : request.job().multiregion().regions())
                if (std::ranges::find(names, region.name()) == names.end())
                    return on->fail(
                        400,
                        fmt::format("the multiregion block names an unknown region {:?} (known regions: {})",
                                    region.name(), join(names, ", ")));
            using Registering = RegionFanout<cluster::JobRegisterResponse, cluster::JobRegisterRequest>;
            std::make_shared<Registering>(on, "Job.Register", request, request.job())->call_region(0);
        });
}

void deregister_everywhere(const ExchangePtr& exchange, cluster::JobDeregisterRequest request) {
    cluster::JobGetRequest get;
    get.set_job_id(request.job_id());
    get.mutable_query()->set_region(request.write().region());
    get.mutable_query()->set_namespace_(request.write().namespace_());
    get.mutable_query()->set_auth_token(request.write().auth_token());
    ask<cluster::JobGetResponse>(
        exchange, "Job.Get", std::move(get), [request](const ExchangePtr& on, auto& found) {
            using Stopping = RegionFanout<cluster::JobDeregisterResponse, cluster::JobDeregisterRequest>;
            std::make_shared<Stopping>(on, "Job.Deregister", request, found.job())->call_region(0);
        });
}

}  // namespace drover::api
