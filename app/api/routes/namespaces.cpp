// SPDX-License-Identifier: Apache-2.0
// Routes for namespaces, quotas and their usage.
#include "api/server/context.h"
#include "api/server/router.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/strings.h"
#include "proto/cluster/accounting.pb.h"
#include "proto/cluster/namespaces.pb.h"

namespace drover::api {
namespace {

// Responds with the list item whose name is in the path.
template <class Response, class Item>
void get_named(const ExchangePtr& exchange, std::string_view method, std::string_view missing,
               const google::protobuf::RepeatedPtrField<Item>& (Response::*items)() const) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.mutable_query()->set_prefix(exchange->args[0]);
    ask<Response>(exchange, method, std::move(request),
                  [missing, items](const ExchangePtr& on, Response& response) {
                      for (const auto& item : (response.*items)())
                          if (item.name() == on->args[0])
                              return on->reply_json(model::json::encode(item), meta_headers(response.meta()));
                      on->fail(404, missing, meta_headers(response.meta()));
                  });
}

// Checks that the name in the body matches the one in the path, if any.
bool check_path_name(const ExchangePtr& exchange, const std::string& name) {
    if (exchange->args.empty() || exchange->args[0] == name) return true;
    exchange->fail(400, fmt::format("the name \"{}\" does not match \"{}\" in the request path", name,
                                    exchange->args[0]));
    return false;
}

void get_namespace(const ExchangePtr& exchange) {
    get_named(exchange, "Cluster.Namespaces", "Namespace not found",
              &cluster::NamespaceListResponse::namespaces);
}
void put_namespace(const ExchangePtr& exchange) {
    cluster::PutNamespaceRequest request;
    if (!read_body(exchange, *request.mutable_namespace_())) return;
    if (!check_path_name(exchange, request.namespace_().name())) return;
    read_write(exchange, *request.mutable_write());
    ask<cluster::WriteMeta>(exchange, "Namespaces.Put", std::move(request), answer_done);
}

void check_namespace(const ExchangePtr& exchange) {
    cluster::CheckNamespaceRequest request;
    if (!read_body(exchange, *request.mutable_namespace_())) return;
    if (!read_query(exchange, *request.mutable_query())) return;
    ask<cluster::CheckNamespaceResponse>(
        exchange, "Namespaces.Check", std::move(request), [](const ExchangePtr& on, const auto& response) {
            on->reply_json(model::json::encode_list(response.refused()), meta_headers(response.meta()));
        });
}

// The decoder skips unknown keys, which would leave a resource unlimited. Clients send zeros for the keys
// that they do not use.
Status check_limit_keys(const nlohmann::json& limits) {
    const auto& type = *model::QuotaResources::descriptor();
    for (const auto& [key, value] : limits.items()) {
        bool known = !value.is_number() || value == 0;
        for (int i = 0; i < type.field_count(); ++i)
            known |= to_lower(type.field(i)->json_name()) == to_lower(key);
        if (!known)
            return make_error(
                Code::InvalidArgument,
                "unknown limit {:?}: expected CPU, Cores, MemoryMB, MemoryMaxMB, DiskMB, Ports, "
                "StoredMB, Devices or Allocations",
                key);
    }
    return {};
}

Status check_quota_keys(const std::string& body) {
    const auto quota = try_parse_json(body);
    const auto* limits = member_at(quota, "Limits");
    if (!limits) return {};
    for (const auto& limit : *limits)
        for (const char* block : {"RegionLimit", "Guaranteed"})
            if (const auto* amounts = member_at(limit, block))
                DROVER_CHECK(check_limit_keys(*amounts).context(block));
    return {};
}

void get_quota(const ExchangePtr& exchange) {
    get_named(exchange, "Quotas.List", "Quota not found", &cluster::QuotaListResponse::quotas);
}
void get_usage(const ExchangePtr& exchange) {
    get_named(exchange, "Quotas.Usages", "Quota not found", &cluster::QuotaUsagesResponse::usages);
}
void put_quota(const ExchangePtr& exchange) {
    cluster::PutQuotaRequest request;
    if (!read_body(exchange, *request.mutable_quota())) return;
    if (!check_path_name(exchange, request.quota().name())) return;
    if (const auto known = check_quota_keys(exchange->request.body); !known)
        return exchange->fail(400, known.error());
    read_write(exchange, *request.mutable_write());
    ask<cluster::WriteMeta>(exchange, "Quotas.Put", std::move(request), answer_done);
}

Result<int64_t> parse_report_time(std::string_view name, const std::string& text) {
    if (auto time = parse_rfc3339(text.find(':') == std::string::npos ? text + "T00:00:00Z" : text))
        return time;
    return make_error(Code::InvalidArgument, "invalid {} {:?}: expected YYYY-MM-DD or an RFC 3339 time", name,
                      text);
}

Status read_report_options(const ExchangePtr& exchange, cluster::UsageReportRequest& request) {
    const auto option = [&](std::string_view name) {
        return valid_utf8(std::string(exchange->request.param_or(name, "")));
    };
    const auto by = option("by");
    if (!by.empty() && by != "namespace" && by != "job" && by != "user")
        return make_error(Code::InvalidArgument, "cannot group by {:?}: expected namespace or job, or user",
                          by);
    request.set_by_job(by == "job");
    request.set_by_user(by == "user");
    request.set_job_id(option("job"));
    request.set_period(option("period"));
    if (const auto text = option("start"); !text.empty()) {
        DROVER_TRY(const auto start, parse_report_time("start", text));
        request.set_start(start);
    }
    if (const auto text = option("end"); !text.empty()) {
        DROVER_TRY(const auto end, parse_report_time("end", text));
        request.set_end(end);
    }
    return {};
}

void get_usage_report(const ExchangePtr& exchange) {
    cluster::UsageReportRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    if (const auto read = read_report_options(exchange, request); !read)
        return exchange->fail(400, read.error());
    ask<cluster::UsageReport>(exchange, "Accounting.Report", std::move(request),
                              answer_read<cluster::UsageReport>);
}

constexpr Route kNamespaceRoutes[] = {
    {"GET", "/v1/namespaces", rpc<cluster::ListRequest>("Cluster.Namespaces").returns("namespaces")},
    {"PUT", "/v1/namespaces", put_namespace},
    {"PUT", "/v1/namespaces/check", check_namespace},
    {"PUT", "/v1/namespace", put_namespace},
    {"GET", "/v1/namespace/*", get_namespace},
    {"PUT", "/v1/namespace/*", put_namespace},
    {"DELETE", "/v1/namespace/*",
     rpc<cluster::DeleteByNameRequest>("Namespaces.Delete").path("name").returns_nothing()},
    {"GET", "/v1/quotas", rpc<cluster::ListRequest>("Quotas.List").returns("quotas")},
    {"GET", "/v1/quota-usages", rpc<cluster::ListRequest>("Quotas.Usages").returns("usages")},
    {"PUT", "/v1/quota", put_quota},
    {"GET", "/v1/quota/usage/*", get_usage},
    {"GET", "/v1/quota/*", get_quota},
    {"PUT", "/v1/quota/*", put_quota},
    {"DELETE", "/v1/quota/*",
     rpc<cluster::DeleteByNameRequest>("Quotas.Delete").path("name").returns_nothing()},
    {"GET", "/v1/usage", get_usage_report},
};

}  // namespace

std::span<const Route> namespace_routes() {
    return kNamespaceRoutes;
}

}  // namespace drover::api
