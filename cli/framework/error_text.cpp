// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/error_text.h"

#include <re2/re2.h>

#include <vector>

#include "base/strings.h"

namespace drover::cli {
namespace {

// Where an error arose. The same words need different advice: "Permission denied" can also be about a local
// file, and "connection refused" about a node that the agent could not reach.
enum class ErrorOrigin { Any, Local, Connection, Agent };

struct NextStep {
    ErrorOrigin origin;
    const char* pattern;
    const char* advice;
};

// The first match applies.
constexpr NextStep kNextSteps[] = {
    // Every valid token may read itself.
    {ErrorOrigin::Agent, "self token: Permission denied$",
     "This cluster does not know the token, or it has expired. Check DROVER_TOKEN, or ask an operator for a "
     "new token."},
    {ErrorOrigin::Agent, "Permission denied$",
     "Set DROVER_TOKEN to a valid ACL token that allows this, or run `drover login` if the cluster has "
     "single sign-on. To check the current token, run `drover acl token self`.\nFor jobs, variables and "
     "volumes, also check DROVER_NAMESPACE or -namespace. To see your namespaces, run `drover namespace "
     "list`."},
    {ErrorOrigin::Any, "nonexistent namespace \"|matched no namespaces$",
     "To list the namespaces, run `drover namespace list`."},
    {ErrorOrigin::Local, "^Failed to parse answer: EOF$", "To confirm without a prompt, add -yes."},
    {ErrorOrigin::Agent, "ACL token (not found|expired)$",
     "Check that the token is correct and has not expired or been deleted."},
    {ErrorOrigin::Agent, "ACL support disabled$",
     "To use ACLs, set `enabled = true` in the acl block of every agent."},
    {ErrorOrigin::Any, "No cluster leader$",
     "Try again in a few seconds. If this persists, check with `drover server members` that a majority of "
     "the servers is alive."},
    {ErrorOrigin::Any, "cannot reach the agent of node ",
     "To see whether the node is down, run `drover health`."},
    {ErrorOrigin::Agent, "no server reachable \\(",
     "To check this machine's connection to the servers, run `drover doctor`."},
    {ErrorOrigin::Agent, "cannot find policy ", "To list the policies, run `drover acl policy list`."},
    {ErrorOrigin::Agent, "cannot find role ", "To list the roles, run `drover acl role list`."},
    {ErrorOrigin::Agent, "HTTP request to an HTTPS server",
     "Use an https:// address in DROVER_ADDR or -address."},
    {ErrorOrigin::Connection, "does not speak TLS", "Use an http:// address in DROVER_ADDR or -address."},
    {ErrorOrigin::Connection, "unknown authority",
     "Set DROVER_CACERT or -ca-cert to the cluster's CA certificate."},
    {ErrorOrigin::Connection, "the certificate is for ",
     "Use one of these names in the address, or set DROVER_TLS_SERVER_NAME or -tls-server-name to it."},
    {ErrorOrigin::Connection, "certificate required",
     "Set DROVER_CLIENT_CERT and DROVER_CLIENT_KEY to a certificate from the cluster's CA and its key."},
    {ErrorOrigin::Connection, "cannot connect to .*[Pp]ermission denied",
     "Check that your user may access this address."},
    {ErrorOrigin::Connection, "cannot (connect to|resolve) ",
     "Check that the agent is running, and that DROVER_ADDR or -address has its address."},
    {ErrorOrigin::Local, "^No node\\(s\\) with prefix",
     "Use a node's full name or a prefix of its ID. To list the nodes, run `drover node status`."},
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
};

constexpr std::string_view kProfileAdvice =
    "Check that the agent is running. To switch your CLI profile to another server of this cluster, run "
    "`drover cluster connect ADDRESS` with that server's host name or IP address.";

constexpr std::string_view kStatusWrapper = "Unexpected response code: ";

// Finds the parenthesis that closes the one at `open`. The message in between may quote unbalanced ones.
size_t closing_parenthesis(std::string_view text, size_t open) {
    int depth = 0;
    for (size_t at = open; at < text.size(); ++at) {
        if (text[at] == '(') ++depth;
        if (text[at] != ')') continue;
        const bool ends_phrase =
            at + 1 == text.size() || std::string_view("\n.;)").find(text[at + 1]) != std::string_view::npos;
        if (--depth <= 0 && ends_phrase) return at;
    }
    const size_t last = text.rfind(')');
    return last != std::string_view::npos && last > open ? last : text.size();
}

// Rewrites the errors of a request that got no response. Returns false if there is none.
bool rewrite_connection_error(std::string& text) {
    const bool requested =
        RE2::GlobalReplace(&text, R"(\b(?:Get|Put|Post|Delete) "(\w+://[^"]*?)/v1/[^"]*": )",
                           "the request to \\1 failed: ") > 0;
    // These errors name the address themselves.
    RE2::GlobalReplace(&text, R"(the request to \S+ failed: (dial |tls: ))", "\\1");
    const int dialed =
        RE2::GlobalReplace(&text, R"(\bdial tcp: lookup (\S+): )", "cannot resolve \\1: ") +
        RE2::GlobalReplace(&text, R"(\bdial (?:tcp|unix) (\S+): (?:connect: )?)", "cannot connect to \\1: ");
    if (!requested && dialed == 0) return false;
    text = replace_all(text, "i/o timeout", "timed out");
    RE2::GlobalReplace(&text, "(?:read: )?unexpected EOF",
                       "the connection closed before a complete response");
    return true;
}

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

std::string without_status(std::string_view text) {
    std::string out(text);
    for (size_t at = 0; (at = out.find(kStatusWrapper, at)) != std::string::npos;) {
        const size_t digits = at + kStatusWrapper.size();
        const size_t end = std::min(out.find_first_not_of("0123456789", digits), out.size());
        const bool has_body = out.compare(end, 2, " (") == 0;
        const size_t close = has_body ? closing_parenthesis(out, end + 1) : end;
        std::string body = has_body ? out.substr(end + 2, close - end - 2) : "";
        if (body.empty()) body = "The agent responded with HTTP status " + out.substr(digits, end - digits);
        out.replace(at, close - at + (has_body ? 1 : 0), body);
    }
    RE2::GlobalReplace(&out, R"(\brpc error: (?:code = \w+ desc = )?)", "");
    return out;
}

std::string error_for_terminal(std::string_view text, std::string_view profile_address) {
    std::string out = without_status(text);
    const bool responded = out != text;
    const bool unreachable = rewrite_connection_error(out);
    RE2::GlobalReplace(&out,
                       R"((\w+) lookup failed: index error: Invalid UUID: encoding/hex: invalid byte: \S+ )",
                       "invalid \\1 ID: expected hexadecimal digits and dashes, found ");
    RE2::GlobalReplace(&out, R"re(parse "([^"]+)": first path segment in URL cannot contain colon)re",
                       "expected a URL, such as https://\\1 or http://\\1");
    RE2::Replace(&out, "^flag provided but not defined: ", "Unknown flag ");
    out = without_error_counts(std::move(out));

    const auto advise = [&](std::string_view advice) {
        return fmt::format("{}\n{}", out.substr(0, out.find_last_not_of('\n') + 1), advice);
    };
    if (!responded && !profile_address.empty() &&
        text.find(fmt::format("\"{}/v1/", profile_address)) != std::string_view::npos &&
        RE2::PartialMatch(out, "cannot (connect to|resolve) "))
        return advise(kProfileAdvice);
    // Commands also connect to Vault, Consul and download sites, but those errors do not name an API request.
    const bool to_agent = unreachable && RE2::PartialMatch(std::string(text), R"(/v1/[^"]*": )");
    const auto origin = responded  ? ErrorOrigin::Agent
                        : to_agent ? ErrorOrigin::Connection
                                   : ErrorOrigin::Local;
    for (const auto& step : kNextSteps)
        if ((step.origin == origin || step.origin == ErrorOrigin::Any) &&
            RE2::PartialMatch(std::string(trim(out)), step.pattern))
            return advise(step.advice);
    return out;
}

}  // namespace drover::cli
