// SPDX-License-Identifier: Apache-2.0
// What nearly every verb needs: the client made from the general flags, ids from prefixes, -json output, y/N
// prompts, the web UI hint. Everything here has already said what was wrong when it returns nothing.
#pragma once
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/client/client.h"
#include "cli/framework/command.h"
#include "cli/output/format.h"

namespace google::protobuf {
class Message;
}
namespace drover::model {
class AllocationListStub;
class Job;
class JobListStub;
class Value;
}  // namespace drover::model

template <>
struct fmt::formatter<drover::Error> : fmt::formatter<fmt::string_view> {
    auto format(const drover::Error& error, fmt::format_context& context) const {
        return fmt::formatter<fmt::string_view>::format(error.message(), context);
    }
};

namespace drover::cli {

// The client of this invocation; a bad address is said and answered with nullopt.
std::optional<api::Client> make_client(Invocation& in);
// For figures that only an agent has, and that are an extra: it may hang, and then all else is still worth showing.
api::Client client_for_extras(const api::Client& client);

// Returns the argument that is an Error, or null.
template <class... Args>
const Error* error_among(const Args&... args) {
    const Error* found = nullptr;
    [[maybe_unused]] const auto check = [&]<class T>(const T& arg) {
        if constexpr (std::is_same_v<T, Error>) found = &arg;
    };
    (check(args), ...);
    return found;
}

// Prints the message and returns kExitError: `return fail(in, "Error querying jobs: {}", error)`. Pass the
// error itself, not its message, so that a terminal gets plain words and the next step.
int fail_text(Invocation& in, std::string_view text, const Error* cause = nullptr);
int fail_text(Invocation& in, const Error& error);
template <class... Args>
int fail(Invocation& in, fmt::format_string<Args...> format, Args&&... args) {
    const Error* const cause = error_among(args...);
    return fail_text(in, fmt::format(format, std::forward<Args>(args)...), cause);
}
template <class... Args>
void print_warning(const Invocation& in, fmt::format_string<Args...> format, Args&&... args) {
    const Error* const cause = error_among(args...);
    in.io.warn_line(fmt::format(format, std::forward<Args>(args)...), cause);
}
// A usage error: the sentence and where to find help.
int usage_error(Invocation& in, std::string_view text);

// True when -json or -t was given. print_data() prints the JSON text as they say and returns the exit code.
bool wants_data(Invocation& in);
int print_data(Invocation& in, std::string_view json);
// As -t says, for verbs whose -json means their input.
int print_template(Invocation& in, std::string_view json);

// A field of a free-form object; a null value when absent. A value as text; nothing for null.
const model::Value& field(const model::Value& object, std::string_view name);
std::string text_of(const model::Value& value);

// -filter, -per-page and -page-token for the API; and after a page that is not the last, how to get the next.
api::QueryParams page_query(const Invocation& in);
void show_next_page(Invocation& in, const api::HttpReply& reply);

// "View ... in the Web UI" on stderr, when the agent's configuration says so (ui.show_cli_hints) and
// NOMAD_CLI_SHOW_HINTS does not forbid it. With -ui, also opens the page in a browser.
void ui_hint(Invocation& in, api::Client& client, std::string_view what, std::string_view path);

// y/N on stdout and stdin: nothing when the answer is yes, else the exit code; what was answered instead is
// said, `on_no` for a no.
std::optional<int> refusal(Invocation& in, std::string_view question, std::string_view on_no);

size_t id_length(const Invocation& in);  // of shown UUIDs: -verbose or not

// Servers know prefixes of UUIDs with an even number of digits only: id_query() is the longest such one of
// what was typed (too short a text is said, and answered with nullopt), and of what they answer only ids that
// pass id_begins_with() are meant. find_by_id() does both.
std::optional<std::string> id_query(Invocation& in, std::string_view typed);
bool id_begins_with(std::string_view id, std::string_view typed);

std::string job_path(std::string_view job_id, std::string_view tail = "");

std::string jobs_table(const std::vector<model::JobListStub>& jobs, bool with_namespace);

// A list that a server has sent, as messages; and the same with the GET.
template <class T>
Result<std::vector<T>> read_list(std::string_view body);
template <class T>
Result<std::vector<T>> get_list(api::Client& client, std::string_view path,
                                const api::QueryParams& query = {});
// The items of a list whose id begins with what was typed. `lead` begins the message of a failed query.
template <class T>
std::optional<std::vector<T>> find_by_id(Invocation& in, api::Client& client, std::string_view path,
                                         std::string_view typed, std::string_view lead,
                                         api::QueryParams query = {});

}  // namespace drover::cli

#include "cli/framework/support_list.h"
