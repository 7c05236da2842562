// SPDX-License-Identifier: Apache-2.0
// Tests how errors read on a terminal, and that scripts still get the wrappers.
#include "cli/framework/error_text.h"

#include <set>

#include "api/client/client.h"
#include "api/client/request_failure.h"
#include "base/strings.h"
#include "cli/testing/fake_agent.h"

namespace drover::cli {
namespace {

using ErrorTextTest = testing::FakeAgent;

Error response_error(int status, const std::string& body) {
    return api::response_error({status, {}, body});
}
using http::Cause;

Error local_error(const char* text) {
    return {Code::Unknown, text};
}

Error unanswered(const http::Failure& failure) {
    return api::no_response_error(http::to_error(failure).context("Get \"https://a:1/v1/jobs\""),
                                  "https://a:1");
}

std::string on_terminal(const Error& error, std::string_view profile_address = "") {
    return error_for_terminal(error.message(), &error, profile_address);
}

TEST(ErrorText, WrappersAreRemoved) {
    const std::pair<Error, const char*> cases[] = {
        {response_error(500, "job (a) is stopped").context("Error"), "Error: job (a) is stopped"},
        {response_error(400, "bad name \"a). b\""), "bad name \"a). b\""},
        {response_error(400, "bad name \"(a\""), "bad name \"(a\""},
        {response_error(502, response_error(500, "rpc error: a").message()), "a"},
        {response_error(404, ""), "The agent responded with HTTP status 404"},
        {local_error("flag provided but not defined: -a. Did you mean -b?"),
         "Unknown flag -a. Did you mean -b?"},
        {api::Client::create({.address = "a:1"}).error(),
         "invalid address 'a:1': expected a URL, such as https://a:1 or http://a:1"},
        {local_error("failed: rpc error: code = Unknown desc = no shell"), "failed: no shell"},
        {unanswered({.cause = Cause::Closed, .detail = "EOF"}),
         "the request to https://a:1 failed: the connection closed before a complete response"},
        {response_error(400, "1 error occurred:\n\t* Group g: 1 error occurred:\n\t* a").context("Error"),
         "Error: Group g: a"},
        {local_error("Errors:\n3 errors occurred:\n\t* a\n\t* Group g: 2 errors occurred:\n\t* b\n\t* Task "
                     "t: 1 error "
                     "occurred:\n\t* c\n\n\n\n\n\t* d\n\n"),
         "Errors:\n  * a\n  * Group g:\n    * b\n    * Task t: c\n  * d"},
    };
    for (const auto& [error, plain] : cases) EXPECT_EQ(on_terminal(error), plain);
}

TEST(ErrorText, CommonErrorsNameTheNextStep) {
    const std::pair<Error, const char*> cases[] = {
        {response_error(403, "Permission denied"), "Permission denied\nSet DROVER_TOKEN"},
        {response_error(403, "Permission denied").context("Error fetching self token"), "it has expired"},
        {response_error(500, "No cluster leader"), "No cluster leader\nTry again"},
        {local_error("Error submitting the run: No cluster leader"), "No cluster leader\nTry again"},
        {response_error(500, "cannot reach the agent of node 1a: dial tcp a:1: i/o timeout"),
         "node 1a: cannot connect to a:1: timed out\nTo see whether the node is down"},
        {response_error(400, "Client sent an HTTP request to an HTTPS server"), "\nUse an https://"},
        {response_error(
             500, "alloc lookup failed: index error: Invalid UUID: encoding/hex: invalid byte: U+007A 'z'"),
         "invalid alloc ID: expected hexadecimal digits and dashes, found 'z'\nTo list"},
        {unanswered({.cause = Cause::Connect, .peer = "a:1", .timed_out = true}),
         "cannot connect to a:1: timed out\nCheck that the agent"},
        {unanswered({.cause = Cause::Connect, .peer = "/a", .system_errno = EACCES}),
         "\nCheck that your user"},
        {unanswered({.cause = Cause::Connect, .peer = "p:1", .proxy = "p:1"}), "\nCheck the proxy"},
        {unanswered({Cause::Lookup, "a", "cannot resolve the name"}),
         "cannot resolve a\nCheck that the agent"},
        {unanswered({Cause::UntrustedCertificate}), "\nSet DROVER_CACERT"},
        {unanswered({Cause::WrongName}), "DROVER_TLS_SERVER_NAME"},
        {unanswered({Cause::ClientCertificate}), "\nSet DROVER_CLIENT_CERT"},
        {response_error(500, "no server reachable (tried a:1): b"), "run `drover doctor`"},
        {response_error(400, "cannot find policy a"), "policy a\nTo list the policies"},
        {response_error(400, "cannot find role a"), "role a\nTo list the roles"},
        {response_error(403, "Permission denied"), "also check DROVER_NAMESPACE"},
        {response_error(500, "nonexistent namespace \"a\""), "\nTo list the namespaces"},
        {local_error("Namespace \"a\" matched no namespaces"), "\nTo list the namespaces"},
        {local_error("Failed to parse answer: EOF"), "add -yes"},
        {local_error("No job(s) with prefix or ID \"a\" found"), "found\nTo list the jobs"},
        {local_error("No job(s) with prefix or ID \"a.nomad.hcl\" found"), "and not its file"},
        {local_error("Variable not found"), "`drover var list`"},
        {local_error("Error reading the volume specification: open a: No such file"), "`drover volume init`"},
        {local_error("a.hcl:2,5-14: \"resources\" is not a block here."), "directly in a task"},
        {local_error("a.hcl:2,5-14: \"network\" is not a block here."), "directly in a group"},
        {local_error("a.hcl:2,5-14: Unsuitable value\n  2: memory = \"512M\""), "a number of MB"},
        {response_error(400, "volume_mount 1: the group has no volume \"a\""), "\n  volume \"NAME\" {"},
        {api::no_response_error(http::to_error({Cause::Closed}), "https://a:4647"), "HTTP API is at 4646"},
    };
    for (const auto& [error, part] : cases) testing::shows(on_terminal(error), part);
}

TEST(ErrorText, SimilarErrorsOfOtherOriginGetNoAdvice) {
    for (const char* text : {"open a.hcl: Permission denied", "a.hcl:1: error\n\n\t* b\n", ""})
        EXPECT_EQ(error_for_terminal(text), text);
    const http::Failure refused{Cause::Connect, "a:1", "connection refused"};
    for (const Error& error : {response_error(500, unanswered(refused).message()), http::to_error(refused)})
        EXPECT_EQ(on_terminal(error), "cannot connect to a:1: connection refused");
}

TEST(ErrorText, AnUnreachableProfileAddressSuggestsAnotherServer) {
    const Error error = unanswered({Cause::Connect, "a:1"});
    testing::shows(on_terminal(error, "https://a:1"), "`drover cluster connect ADDRESS`");
    testing::shows(on_terminal(error, "https://b:1"), "DROVER_ADDR or -address");
}

TEST_F(ErrorTextTest, EveryQueryAdvisesOnAnUnreachableAgent) {
    server_.reset();
    const std::set<std::string> queries = {"list", "status", "info", "inspect", "get"};
    size_t checked = 0;
    for (const auto& command : commands()) {
        auto line = split(command.name, ' ');
        if (command.general != General::Api || !queries.contains(line.back())) continue;
        line.insert(line.end(), command.args.min, "abcd");
        testing::Console console;
        console.streams.err_is_terminal = true;
        EXPECT_NE(run_command_line(line, console.streams), 0) << command.name;
        if (console.err.find("connection refused") == std::string::npos) continue;  // needs other arguments
        testing::shows(console.err, "\nCheck that the agent is running");
        ++checked;
    }
    EXPECT_GT(checked, 30U);
}

TEST_F(ErrorTextTest, OnlyATerminalGetsThePlainText) {
    cluster_.on<cluster::NodeListRequest, cluster::NodeListResponse>(
        "Node.List", [](const auto&) -> Result<cluster::NodeListResponse> {
            return Error(Code::PermissionDenied, "Permission denied");
        });
    const auto error_of = [](const std::vector<std::string>& line, bool terminal) {
        testing::Console console;
        console.streams.err_is_terminal = terminal;
        EXPECT_EQ(run_command_line(line, console.streams), 1);
        return console.err;
    };
    EXPECT_EQ(error_of({"node", "status"}, false),
              "Error querying node status: Unexpected response code: 403 (Permission denied)\n");
    testing::shows(error_of({"node", "status"}, true), "node status: Permission denied\nSet DROVER_TOKEN");

    const std::string address = server_->addresses()[0];
    testing::shows(error_of({"node", "status", "-address", "https://" + address}, true), "\nUse an http://");
    server_.reset();
    testing::shows(error_of({"node", "status"}, false), "/v1/nodes\": dial tcp " + address);
    testing::shows(error_of({"node", "status"}, true), "node status: cannot connect to " + address +
                                                           ": connection refused\nCheck that the agent");
}

}  // namespace
}  // namespace drover::cli
