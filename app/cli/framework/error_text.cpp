// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/error_text.h"

#include <re2/re2.h>

#include <vector>

#include "api/client/request_failure.h"
#include "base/strings.h"

namespace drover::cli {
namespace {

// Where an error arose. The same words need different advice: "Permission denied" can also be about a local
// file.
enum class ErrorOrigin { Any, Local, Agent };

struct NextStep {
    ErrorOrigin origin;
    const char* pattern;
    const char* advice;
};

// Advice for messages that have no reason, or that quote another error. The first match applies.
constexpr NextStep kNextSteps[] = {
    // Every valid token may read itself.
    {ErrorOrigin::Agent, "self token: Permission denied$",
     "This cluster does not know the token, or it has expired. Check DROVER_TOKEN, or ask an operator for a "
     "new token."},
    {ErrorOrigin::Agent, "Permission denied$",
     "Set DROVER_TOKEN to a valid ACL token that allows this, or run `drover login` if the cluster has "
     "single sign-on. A token is its Secret ID, and not its Accessor ID. To check the current token, run "
     "`drover acl token self`.\nFor jobs, variables and "
     "volumes, also check DROVER_NAMESPACE or -namespace. To see your namespaces, run `drover namespace "
     "list`."},
    {ErrorOrigin::Any, "nonexistent namespace \"|matched no namespaces$",
     "To list the namespaces, run `drover namespace list`."},
    {ErrorOrigin::Local, "^Failed to parse answer: EOF$", "To confirm without a prompt, add -yes."},
    {ErrorOrigin::Agent, "ACL token (not found|expired)$",
     "Check that the token is correct and has not expired or been deleted."},
    {ErrorOrigin::Any, "(?m)No cluster leader$",
     "Try again in a few seconds. If this persists, check with `drover server members` that a majority of "
     "the servers is alive."},
    {ErrorOrigin::Any, "cannot reach the agent of node ",
     "To see whether the node is down, run `drover health`."},
    {ErrorOrigin::Agent, "no server reachable \\(",
     "To check this machine's connection to the servers, run `drover doctor`."},
    {ErrorOrigin::Agent, "HTTP request to an HTTPS server",
     "Use an https:// address in DROVER_ADDR or -address."},
    {ErrorOrigin::Local, "^No node\\(s\\) with prefix",
     "Use a node's full name or a prefix of its ID. To list the nodes, run `drover node status`."},
    {ErrorOrigin::Local, R"re(^No job\(s\) with prefix or ID "[^"]*\.(hcl|nomad|json)")re",
     "Give the job's name, and not its file. To list the jobs, run `drover job status`."},
    {ErrorOrigin::Local, "^No job\\(s\\) with prefix",
     "To list the jobs of all namespaces, run `drover job status -namespace '*'`."},
    {ErrorOrigin::Local, "^No allocation\\(s\\) with prefix",
     "To list a job's allocations, run `drover job allocs JOB`."},
    {ErrorOrigin::Agent, "invalid alloc ID", "To list a job's allocations, run `drover job allocs JOB`."},
    {ErrorOrigin::Local, "^No evaluation\\(s\\) with prefix",
     "To list the evaluations, run `drover eval list`."},
    {ErrorOrigin::Agent, "invalid eval ID", "To list the evaluations, run `drover eval list`."},
    {ErrorOrigin::Local, "matched no deployments$", "To list the deployments, run `drover deployment list`."},
    {ErrorOrigin::Agent, "invalid deployment ID", "To list the deployments, run `drover deployment list`."},
    {ErrorOrigin::Local, "^This command takes one argument: <job( id)?>$",
     "To list the jobs, run `drover job status`."},
    {ErrorOrigin::Local, "^This command takes one argument: <node>$",
     "To list the nodes, run `drover node status`."},
    {ErrorOrigin::Local, "^This command takes one argument: <quota>$",
     "To list the quotas, run `drover quota list`."},
    {ErrorOrigin::Local, "^This command takes one argument: <namespace>$",
     "To list the namespaces, run `drover namespace list`."},
    {ErrorOrigin::Local, "^Cannot read the job file .*No such file",
     "Give the path of a job file, such as example.nomad.hcl, which `drover job init` writes."},
    {ErrorOrigin::Local, "Missing newline after argument",
     R"(Text needs quotes, as in image = "nginx:1.28".)"},
    {ErrorOrigin::Local, "a map is required",
     R"(Write a block of names and values, as in env { NAME = "value" }.)"},
    {ErrorOrigin::Local, R"((?s)must be a whole number.*\bcpu\s*=)",
     "cpu is in MHz, such as 500. For whole cores, write cores = N."},
    {ErrorOrigin::Local, R"re("(resources|config|env|template|artifact|volume_mount)" is not a block here)re",
     "In a job file, that block belongs directly in a task."},
    {ErrorOrigin::Any,
     R"re((?s)invalid config for driver.*"(resources|env|template|artifact|volume_mount|service)" is neither)re",
     "That block belongs in the task, beside `config`."},
    {ErrorOrigin::Any, "is a (service|system) job: expected a batch or sysbatch job",
     "Such a job does not end. To wait until it is healthy, run `drover deployment status -monitor JOB`. To "
     "stop it, run `drover job stop JOB`."},
    {ErrorOrigin::Any, "memory is \\d MB, expected at least", "For 2 GB, write memory = 2048."},
    {ErrorOrigin::Local, R"re("(network|volume|ephemeral_disk)" is not a block here)re",
     "In a job file, that block belongs directly in a group."},
    {ErrorOrigin::Local, R"((?s)\bmemory\s*=\s*"\d+ ?[KMGkmg])", "memory is a number of MB, such as 512."},
    {ErrorOrigin::Any, "volume_mount \\d+: the group has no volume",
     "Declare it in the group:\n  volume \"NAME\" {\n    type   = \"host\"\n    source = \"HOST_VOLUME\"\n  "
     "}"},
    {ErrorOrigin::Local, "^Error reading the volume specification: .*No such file",
     "The argument is a file that describes the volume. `drover volume init` writes an example."},
    {ErrorOrigin::Local, "^Variable not found$",
     "Give its whole path, and check the namespace. To list the variables, run `drover var list`."},
    {ErrorOrigin::Any, R"(command "bash": not found)", "The task has no bash. Try sh."},
};

// Advice for the causes of a job's health. Most quote a runtime, a registry or the task itself.
constexpr std::pair<const char*, const char*> kJobProblemSteps[] = {
    {"is failing: .*connection refused",
     "Nothing answers at the port yet. A container needs the port in its config's `ports`, and the port's "
     "`to` must be where the program listens, on 0.0.0.0."},
    {"is failing: .*404", "Set the check's `path` to a page that the program serves."},
    {"image not found", "If you built the image, push it to a registry, or run `drover image import`."},
    {"executable file not found",
     "`command` is only the program's name or path. Its arguments belong in `args`."},
    {R"(command "[^"]*": not found)",
     "`command` must be a program that the task can see, without its arguments, which belong in `args`."},
    {"is expected to keep running",
     R"(Run the program in the foreground or, if it should end, set type = "batch".)"},
    {"failed to read template",
     R"(`source` is a path on the node. To send a file of yours, write data = file("PATH") instead.)"},
    {"reserved port collision",
     "A node has each static port once. Omit `static` to get a free port, or lower `count`."},
    {"volumes.enabled",
     "Mount a host volume instead (`drover help volume create`), or set volumes.enabled in the nodes' plugin "
     "block."},
};

std::string_view connection_advice(const api::NoResponse& request, std::string_view profile_address) {
    if (request.address.ends_with(":4647") || request.address.ends_with(":4648"))
        return "By default, the ports 4647 and 4648 are for traffic between agents. The HTTP API is at 4646.";
    switch (request.failure.cause) {
        case http::Cause::NoTls:
            return "Use an http:// address in DROVER_ADDR or -address.";
        case http::Cause::UntrustedCertificate:
            return "Set DROVER_CACERT or -ca-cert to the cluster's CA certificate.";
        case http::Cause::WrongName:
            return "Use one of these names in the address, or set DROVER_TLS_SERVER_NAME or -tls-server-name "
                   "to it.";
        case http::Cause::ClientCertificate:
            return "Set DROVER_CLIENT_CERT and DROVER_CLIENT_KEY to a certificate from the cluster's CA and "
                   "its key.";
        case http::Cause::Lookup:
        case http::Cause::Connect:
            if (!request.failure.proxy.empty())
                return "Check the proxy, or add the agent's host to no_proxy.";
            if (request.failure.system_errno == EACCES)
                return "Check that your user may access this address.";
            if (request.address == profile_address)
                return "Check that the agent is running. If all servers have new addresses, run `drover "
                       "cluster connect ADDRESS` with one of them.";
            return "Check that the agent is running, and that DROVER_ADDR or -address has its address.";
        default:
            return "";
    }
}

std::string_view reason_advice(ErrorReason reason) {
    switch (reason) {
        case ErrorReason::AclDisabled:
            return "To use ACLs, set `enabled = true` in the acl block of every agent.";
        case ErrorReason::TokenExpired:
            return "The token has expired. Run `drover login` if the cluster has single sign-on, or ask an "
                   "operator for a new token.";
        case ErrorReason::CanariesUnhealthy:
            return "Wait until `drover job status JOB` shows the canaries as healthy, and promote them then.";
        case ErrorReason::PolicyNotFound:
            return "To list the policies, run `drover acl policy list`.";
        case ErrorReason::RoleNotFound:
            return "To list the roles, run `drover acl role list`.";
        default:
            return "";
    }
}

std::string_view next_step(const std::string& text, const api::ErrorResponse* response) {
    if (response && !reason_advice(response->reason).empty()) return reason_advice(response->reason);
    const auto origin = response ? ErrorOrigin::Agent : ErrorOrigin::Local;
    for (const auto& step : kNextSteps)
        if ((step.origin == origin || step.origin == ErrorOrigin::Any) &&
            RE2::PartialMatch(text, step.pattern))
            return step.advice;
    return "";
}

std::string describe_response(const api::ErrorResponse& response) {
    if (response.body.empty()) return fmt::format("The agent responded with HTTP status {}", response.status);
    std::string body = response.body;  // can quote another agent's response
    RE2::Replace(&body, R"((?s)Unexpected response code: \d+ \((.+)\)$)", "\\1");
    return body;
}

// Replaces the wording of `cause` in `text`.
std::string with_plain_cause(std::string_view text, const Error& cause) {
    if (const auto* response = cause.detail<api::ErrorResponse>())
        return replace_all(text, response->message(), describe_response(*response));
    if (const auto* request = cause.detail<api::NoResponse>()) {
        const std::string lead =
            request->failure.peer.empty() ? fmt::format("the request to {} failed: ", request->address) : "";
        return replace_all(text, request->message, lead + http::describe(request->failure));
    }
    if (const auto* failure = cause.detail<http::Failure>())
        return replace_all(text, http::to_error(*failure).message(), http::describe(*failure));
    return std::string(text);
}

constexpr const char* kGrpcPrefix = R"(\brpc error: (?:code = \w+ desc = )?)";

// Go's phrases in messages that have no type, such as those which an agent relays.
constexpr std::pair<const char*, const char*> kRewordings[] = {
    {kGrpcPrefix, ""},
    {R"((?:\w+ "\w+://[^"]*": )?\bdial (?:tcp|unix) (\S+): (?:connect: )?)", "cannot connect to \\1: "},
    {"i/o timeout", "timed out"},
    {R"((\w+) lookup failed: index error: Invalid UUID: encoding/hex: invalid byte: \S+ )",
     "invalid \\1 ID: expected hexadecimal digits and dashes, found "},
    {R"re(parse "([^"]+)": first path segment in URL cannot contain colon)re",
     "expected a URL, such as https://\\1 or http://\\1"},
    {"^flag provided but not defined: ", "Unknown flag "},
};

// Replaces "N errors occurred:" lists, which can be nested, with indented ones. A single error stays on the
// line that introduces it.
std::string without_error_counts(std::string text) {
    static const RE2 kItem(R"((?s)(.*?)(?:(\d+) errors? occurred:)?\n+\t\* )");
    if (text.find(" occurred:\n\t* ") == std::string::npos) return text;
    struct List {
        uint64_t remaining;
        size_t indent;
    };
    std::vector<List> lists;
    std::string out, before, count;
    re2::StringPiece rest(text);
    while (RE2::Consume(&rest, kItem, &before, &count)) {
        out += before;
        const uint64_t size = parse_uint(count).value_or(0);
        if (size == 1) continue;
        if (size > 1) lists.push_back({size, lists.size() + 1});
        while (size == 0 && lists.size() > 1 && lists.back().remaining == 0) lists.pop_back();
        out.erase(out.find_last_not_of(" \n") + 1);
        if (out.ends_with(" *")) out += " several errors:";
        if (!out.empty()) out += '\n';
        out += std::string(2 * (lists.empty() ? 1 : lists.back().indent), ' ') + "* ";
        if (!lists.empty() && lists.back().remaining > 0) --lists.back().remaining;
    }
    out.append(rest.data(), rest.size());
    out.erase(out.find_last_not_of('\n') + 1);
    return out;
}

}  // namespace

std::string_view job_problem_advice(const std::string& description) {
    for (const auto& [pattern, advice] : kJobProblemSteps)
        if (RE2::PartialMatch(description, pattern)) return advice;
    return "";
}

std::string without_status(const Error& error) {
    std::string text =
        error.detail<api::ErrorResponse>() ? with_plain_cause(error.message(), error) : error.message();
    RE2::GlobalReplace(&text, kGrpcPrefix, "");
    return text;
}

std::string error_for_terminal(std::string_view text, const Error* cause, std::string_view profile_address) {
    std::string out = cause ? with_plain_cause(text, *cause) : std::string(text);
    for (const auto& [pattern, replacement] : kRewordings) RE2::GlobalReplace(&out, pattern, replacement);
    out = without_error_counts(std::move(out));

    const auto* request = cause ? cause->detail<api::NoResponse>() : nullptr;
    const auto* response = cause ? cause->detail<api::ErrorResponse>() : nullptr;
    const std::string_view advice =
        request ? connection_advice(*request, profile_address) : next_step(std::string(trim(out)), response);
    if (advice.empty()) return out;
    return fmt::format("{}\n{}", out.substr(0, out.find_last_not_of('\n') + 1), advice);
}

}  // namespace drover::cli
