// SPDX-License-Identifier: Apache-2.0
// Tests how errors read on a terminal, and that scripts still get the wrappers.
#include "cli/framework/error_text.h"

#include "cli/testing/fake_agent.h"

namespace drover::cli {
namespace {

using ErrorTextTest = testing::FakeAgent;

TEST(ErrorText, WrappersAreRemoved) {
    const std::pair<const char*, const char*> cases[] = {
        {"Error: Unexpected response code: 500 (job (a) is stopped)", "Error: job (a) is stopped"},
        {"Unexpected response code: 400 (bad name \"a)\")", "bad name \"a)\""},
        {"Unexpected response code: 400 (bad name \"(a\")", "bad name \"(a\""},
        {"Unexpected response code: 400 (cut off", "cut off"},
        {"Retrying (Unexpected response code: 500 (busy))", "Retrying (busy)"},
        {"Unexpected response code: 500 (a); Unexpected response code: 500 (b)", "a; b"},
        {"Unexpected response code: 502 (Unexpected response code: 500 (rpc error: a))", "a"},
        {"flag provided but not defined: -a. Did you mean -b?", "Unknown flag -a. Did you mean -b?"},
        {"invalid address 'a:1': parse \"a:1\": first path segment in URL cannot contain colon",
         "invalid address 'a:1': expected a URL, such as https://a:1 or http://a:1"},
        {"Unexpected response code: 404", "The agent responded with HTTP status 404"},
        {"Error: Unexpected response code: 404 ()", "Error: The agent responded with HTTP status 404"},
        {"failed: rpc error: code = Unknown desc = no shell", "failed: no shell"},
        {"Get \"http://a:1/v1/jobs?x=1\": unexpected EOF",
         "the request to http://a:1 failed: the connection closed before a complete response"},
        {"Error: Unexpected response code: 400 (1 error occurred:\n\t* Group g: 1 error occurred:\n\t* a)",
         "Error: Group g: a"},
        {"Errors:\n3 errors occurred:\n\t* a\n\t* Group g: 2 errors occurred:\n\t* b\n\t* Task t: 1 error "
         "occurred:\n\t* c\n\n\n\n\n\t* d\n\n",
         "Errors:\n  * a\n  * Group g:\n    * b\n    * Task t: c\n  * d"},
    };
    for (const auto& [wrapped, plain] : cases) EXPECT_EQ(error_for_terminal(wrapped), plain);
}

TEST(ErrorText, CommonErrorsNameTheNextStep) {
    const std::string request = "Get \"https://a:1/v1/jobs\": ";
    const std::pair<std::string, const char*> cases[] = {
        {"Unexpected response code: 403 (Permission denied)", "Permission denied\nSet DROVER_TOKEN"},
        {"Error fetching self token: Unexpected response code: 403 (Permission denied)", "it has expired"},
        {"Unexpected response code: 500 (No cluster leader)", "No cluster leader\nTry again"},
        {"Error submitting the run: No cluster leader", "No cluster leader\nTry again"},
        {"Unexpected response code: 500 (cannot reach the agent of node 1a: dial tcp a:1: i/o timeout)",
         "node 1a: cannot connect to a:1: timed out\nTo see whether the node is down"},
        {"Unexpected response code: 400 (Client sent an HTTP request to an HTTPS server)",
         "\nUse an https://"},
        {"Unexpected response code: 500 (alloc lookup failed: index error: Invalid UUID: encoding/hex: "
         "invalid "
         "byte: U+007A 'z')",
         "invalid alloc ID: expected hexadecimal digits and dashes, found 'z'\nTo list"},
        {request + "dial tcp a:1: i/o timeout", "cannot connect to a:1: timed out\nCheck that the agent"},
        {request + "dial tcp: lookup a: no such host",
         "cannot resolve a: no such host\nCheck that the agent"},
        {request + "tls: a: the certificate was signed by an unknown authority (b)", "\nSet DROVER_CACERT"},
        {request + "tls: a: the certificate is for b", "DROVER_TLS_SERVER_NAME"},
        {request + "tls: a: certificate required", "\nSet DROVER_CLIENT_CERT"},
        {"Unexpected response code: 500 (no server reachable (tried a:1): b)", "run `drover doctor`"},
        {"Unexpected response code: 400 (cannot find policy a)", "policy a\nTo list the policies"},
        {"Unexpected response code: 400 (cannot find role a)", "role a\nTo list the roles"},
        {"Unexpected response code: 403 (Permission denied)", "also check DROVER_NAMESPACE"},
        {"Unexpected response code: 500 (nonexistent namespace \"a\")", "\nTo list the namespaces"},
        {"Namespace \"a\" matched no namespaces", "\nTo list the namespaces"},
        {"Failed to parse answer: EOF", "add -yes"},
        {"No job(s) with prefix or ID \"a\" found", "found\nTo list the jobs"},
    };
    for (const auto& [wrapped, part] : cases) testing::shows(error_for_terminal(wrapped), part);
}

TEST(ErrorText, SimilarErrorsOfOtherOriginGetNoAdvice) {
    for (const char* text : {"open a.hcl: Permission denied", "a.hcl:1: error\n\n\t* b\n", ""})
        EXPECT_EQ(error_for_terminal(text), text);
    for (const char* text : {"Unexpected response code: 500 (dial tcp a:1: connect: connection refused)",
                             "dial tcp a:1: connect: connection refused"})
        EXPECT_EQ(error_for_terminal(text), "cannot connect to a:1: connection refused");
}

TEST(ErrorText, AnUnreachableProfileAddressSuggestsAnotherServer) {
    const std::string error = "Get \"https://a:1/v1/jobs\": dial tcp a:1: i/o timeout";
    testing::shows(error_for_terminal(error, "https://a:1"), "`drover cluster connect ADDRESS`");
    testing::shows(error_for_terminal(error, "https://b:1"), "DROVER_ADDR or -address");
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
