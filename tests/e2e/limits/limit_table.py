# SPDX-License-Identifier: Apache-2.0
"""Each size and nesting limit of docs/reference/limits.md, with inputs of several shapes that reach it."""
import base64
from typing import Any, Callable, NamedTuple

from drover import task
from limit_probes import Probes

KIB, MIB = 1 << 10, 1 << 20
GET = "GET /v1/regions HTTP/1.1\r\n"
OK = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n"
send = Probes()


class Limit(NamedTuple):
    row: str  # the start of its row in the manual
    stated: str  # how that row writes the value
    value: int
    error: str  # a regular expression
    shapes: dict[str, Callable[[int], str]]  # each sends an input of the given size
    logged: str = ""  # expected in the agent's log
    margin: int = 0  # if a shape cannot hit the size exactly, how far to stay below and above


def head(start: str, size: int, lines: int = 1, pattern: str = "X: @") -> str:
    """Pads the start of an HTTP message with headers, to exactly `size` bytes."""
    free = size - len(start) - 2 - lines * (len(pattern) + 1)
    return start + "".join(pattern.replace("@", "a" * length) + "\r\n" for length in shares(free, lines)) + "\r\n"


def shares(total: int, count: int) -> list[int]:
    return [total // count + (number < total % count) for number in range(count)]


def chunked(size: int, count: int) -> str:
    return (GET + "Transfer-Encoding: chunked\r\n\r\n"
            + "".join(f"{length:x}\r\n{' ' * length}\r\n" for length in shares(size, count)) + "0\r\n\r\n")


def nest(opening: str, depth: int, closing: str, inner: str = "1") -> str:
    return opening * depth + inner + closing * depth


def meta(size: int, count: int) -> dict[str, str]:
    return {f"k{number:05}": "a" * (length - 6) for number, length in enumerate(shares(size, count))}


def groups(counts: list[int], tasks: int = 0, **fields: Any) -> list[Any]:
    """Returns groups with these counts, which share `tasks` task definitions or have one each."""
    return [{"Name": f"g{number}", "Count": count, "EphemeralDisk": {"SizeMB": 10**7}, **fields,
             "Tasks": [task(f"t{index}") for index in range(own)]}
            for number, (count, own) in enumerate(zip(counts, shares(tasks or len(counts), len(counts))))]


def json_job(members: str) -> str:
    text = '{"Job":{"ID":"j","TaskGroups":[{"Name":"g","Tasks":[{"Name":"t","Driver":"other",%s}]}]}}' % members
    return send.api("/v1/validate/job", text.encode())


def manifest(member: str) -> str:
    body = '{"schemaVersion":2,"a":%s}' % member
    return send.pull(OK.replace(": 0", f": {len(body)}") + "\r\n" + body, "no configuration")


def crons(specs: list[str]) -> str:
    return send.validate(Periodic={"Enabled": True, "SpecType": "cron", "Specs": specs})


def constraints(patterns: list[str]) -> str:
    return send.validate(Constraints=[{"LTarget": "a", "Operand": "regexp", "RTarget": pattern}
                                      for pattern in patterns])


def template_data(size: int, each: int) -> str:
    """Renders files, and reads them all in one more template. The last file is empty."""
    lengths = [*shares(size, size // each + 1), 0]
    return send.render(*('{{ range %d }}%s{{ end }}' % (length // KIB, "a" * KIB) for length in lengths),
                       '{{ range %d }}{{ len (file (print (env "NOMAD_TASK_DIR") "/" .)) }}{{ end }}' % len(lengths))


def parameters(count: int) -> str:
    return "/v1/regions?" + "&".join(f"p{number}=1" for number in range(count))


JOB_LIMITS = [
    Limit("Groups per job", "10,000", 10_000, "at most 10000", {
        "groups": lambda n: send.validate(TaskGroups=groups([1] * n))}),
    Limit("Task definitions", "20,000", 20_000, "and 20000 are allowed", {
        "one group": lambda n: send.validate(TaskGroups=groups([1], n)),
        "many groups": lambda n: send.validate(TaskGroups=groups([1] * 5000, n))}),
    Limit("Total `count`", "50,000", 50_000, "50000", {
        "one group": lambda n: send.validate(TaskGroups=groups([n])),
        "many groups": lambda n: send.validate(TaskGroups=groups(shares(n, 1000)))}),
    Limit("Allocations per gang", "10,000", 10_000, "at most 10000", {
        "one group": lambda n: send.validate(TaskGroups=groups([n], Gang="a")),
        "many groups": lambda n: send.validate(TaskGroups=groups(shares(n, 1000), Gang="a"))}),
    Limit("Preferred topology", "8", 8, "at most 8", {
        "levels": lambda n: send.validate(TaskGroups=groups([2], Gang="a"), Gangs=[
            {"Name": "a", "PreferredTopology": [f"${{meta.m{level}}}" for level in range(n)]}])}),
    Limit("Nesting of a task's", "24 levels", 24, "24", {
        "objects": lambda n: json_job('"Config":' + nest('{"a":', n + 1, "}")),  # `config` is not a level
        "lists": lambda n: json_job('"Config":{"a":%s}' % nest("[", n, "]"))}),
    Limit("Dispatch payload", "16 KiB", 16 * KIB, "at most 16384", {
        "payload": lambda n: send.dispatch(Payload=base64.b64encode(bytes(n)).decode())}),
    Limit("A name, label", "4 KiB", 4 * KIB, "at most 4096", {
        "name": lambda n: send.validate(Name="a" * n),
        "label": lambda n: send.validate(TaskGroups=groups([1], Networks=[{"DynamicPorts": [{"Label": "a" * n}]}])),
        "key": lambda n: send.validate({"Env": {"a" * n: ""}}),
        "token": lambda n: send.dispatch("?idempotency_token=" + "a" * n)}),
    Limit("Any other text", "1 MiB", MIB, "at most 1048576", {
        "text": lambda n: send.validate({"Env": {"a": "a" * n}}),
        "one entry": lambda n: send.validate(Meta=meta(n, 1)),
        "many entries": lambda n: send.validate(Meta=meta(n, 50_000)),
        "one dispatched entry": lambda n: send.dispatch(Meta=meta(n, 1)),
        "many dispatched entries": lambda n: send.dispatch(Meta=meta(n, 10_000))}),
    Limit("A scaling event", "64 KiB", 64 * KIB, "at most 65536", {
        "message": lambda n: send.scale(Message="a" * n),
        "many entries": lambda n: send.scale(Meta=meta(n - 8 * 1000, 1000))}, margin=50),
    Limit("A scaling event", "2 MiB", 2 * MIB, "dropped", {
        "large events": lambda n: send.scale(41, Message="a" * (n // 40)),
        "many events": lambda n: send.scale(101, Message="a" * (n // 100))}, margin=10 * KIB),
    Limit("All that a namespace", "`stored`", 4 * MIB, "(?i)stored", {
        "one job": lambda n: send.store(n, 1),
        "many jobs": lambda n: send.store(n, 50)}, margin=100 * KIB),
    Limit("Dependencies of", "2,048", 2048, "2048 dependencies", {
        "one template": lambda n: send.render('{{ range %d }}{{ nomadService (print "s" .) }}{{ end }}' % n),
        "many templates": lambda n: send.render(*(
            '{{ range %d }}{{ nomadService (print "s%d-" .) }}{{ end }}' % (count, at)
            for at, count in enumerate(shares(n, 16))))}),
    Limit("Dependencies of", "64 MiB", 64 * MIB, "64 MiB of data", {
        "large files": lambda n: template_data(n, 8 * MIB),
        "many files": lambda n: template_data(n, MIB)}, margin=100 * KIB),
]

NETWORK_LIMITS = [
    Limit("Request body", "32 MiB", 32 * MIB, "HTTP 413", {
        "with a length": lambda n: send.raw(f"{GET}Content-Length: {n}\r\n\r\n" + " " * n),
        "one chunk": lambda n: send.raw(chunked(n, 1)),
        "many chunks": lambda n: send.raw(chunked(n, 100_000))}),
    Limit("Request line", "1 MiB", MIB, "HTTP 431", {
        "one value": lambda n: send.raw(head(GET, n)),
        "one name": lambda n: send.raw(head(GET, n, pattern="@: a")),
        "many headers": lambda n: send.raw(head(GET, n, 100_000)),
        "query": lambda n: send.raw(head("", n, pattern="GET /v1/regions?@ HTTP/1.1")),
        "token": lambda n: send.raw(head(GET, n, pattern="X-Nomad-Token: @")),
        "WebSocket, one value": lambda n: send.raw(head(send.upgrade(), n, 1, "Sec-WebSocket-Protocol: @")),
        "WebSocket, many headers": lambda n: send.raw(head(send.upgrade(), n, 1000, "Sec-WebSocket-Protocol: @"))}),
    Limit("Path", "8 KiB", 8 * KIB, "at most 8192", {
        "one segment": lambda n: send.raw(f"GET {'/v1/job/'.ljust(n, 'a')} HTTP/1.1\r\n\r\n"),
        "many segments": lambda n: send.raw(f"GET {('/v1/job' + '/a' * n)[:n]} HTTP/1.1\r\n\r\n")}),
    Limit("Query parameters", "128", 128, "more than 128", {
        "different": lambda n: send.api(parameters(n)),
        "repeated": lambda n: send.api("/v1/regions?" + "a&" * n)}),
    Limit("Nesting of a JSON body", "128 levels", 128, "more than 128 levels", {
        "objects": lambda n: json_job('"Unknown":' + nest('{"a":', n - 6, "}")),
        "lists": lambda n: json_job('"Unknown":' + nest("[", n - 6, "]"))}),
    Limit("Memory for a decoded", "48 MiB", 48 * MIB, "too many items", {
        # An element counts as 80 bytes, and its two bytes of text allow six more.
        "numbers": lambda n: json_job('"Config":{"a":[%s0]}' % ("0," * (n // 74)))}, margin=100 * KIB),
    Limit("WebSocket message", "1 MiB", MIB, "closed", {
        "one frame": lambda n: send.websocket(n, n),
        "many frames": lambda n: send.websocket(n, 100)}, logged="exec message exceeds"),
    Limit("Connections per agent", "4,096", 4096, "HTTP 429", {
        "many addresses": lambda n: send.connections(n, 50)}, margin=1),
    Limit("`http_max_conns_per_client`", "100", 100, "HTTP 429", {
        "one address": lambda n: send.connections(n, n)}, margin=1),

    Limit("Status line", "256 KiB", 256 * KIB, "longer than 262144 bytes", {
        "check, few headers": lambda n: send.check(head(OK, n, 3)),
        "check, many headers": lambda n: send.check(head(OK, n, 900))}),
    Limit("Status line", "100 KiB", 100 * KIB, "a header is too long", {
        "check, one value": lambda n: send.check(head(OK, n)),
        "artifact, one value": lambda n: send.artifact(head(OK, n)),
        "artifact, one name": lambda n: send.artifact(head(OK, n, pattern="@: a")),
        "artifact, reason": lambda n: send.artifact(head("", n, pattern="HTTP/1.1 200 @")),
        "registry, one value": lambda n: send.pull(head(OK.replace("200 OK", "404 No"), n), "404")}, margin=100),
    Limit("Status line", "1,000 headers", 1000, "more than 1000 headers", {
        "check": lambda n: send.check(OK + "X: a\r\n" * (n - 2) + "\r\n")}, logged="more than 1000 headers"),
    Limit("Nesting of JSON from", "256 levels", 256, "too many levels or elements", {
        "objects": lambda n: manifest(nest('{"a":', n - 1, "}")),
        "lists": lambda n: manifest(nest("[", n - 1, "]"))}),
    Limit("List elements", "500,000", 500_000, "too many levels or elements", {
        "objects": lambda n: manifest("[%s{}]" % ("{}," * (n - 1)))}),
    Limit("DNS query", "1 KiB", KIB, "dropped", {"padding": send.dns}, logged="DNS query exceeds 1024 bytes"),
    Limit("Gossip message", "8 MiB", 8 * MIB, "too long", {
        "one field": lambda n: send.gossip(n, n),
        "many fields": lambda n: send.gossip(n, 50)}),
    Limit("RPC request", "72 MiB", 72 * MIB, "RESOURCE_EXHAUSTED", {
        "one field": lambda n: send.rpc(n, n),
        "many fields": lambda n: send.rpc(n, 1000)}),
]

BUDGETS = [
    Limit("one rendering", "200 levels", 200, "nested too deeply", {
        "blocks": lambda n: send.render(nest("{{ if 1 }}", n, "{{ end }}")),
        "parentheses": lambda n: send.render("{{ %s }}" % nest("(", n, ")"))}, margin=2),
    Limit("one rendering", "400 through", 400, "maximum depth", {
        "calls": lambda n: send.render("".join('{{ define "%d" }}{{ template "%d" }}{{ end }}' % (at, at + 1)
                                               for at in range(n)) + '{{ define "%d" }}{{ end }}{{ template "0" }}' % n)
    }, margin=2),
    Limit("one rendering", "4,000,000 steps", 4_000_000, "4000000 steps", {
        "one loop": lambda n: send.render("{{ range %d }}{{ end }}" % n),
        "many loops": lambda n: send.render("{{ range %d }}{{ end }}" % (n // 1000) * 1000)}, margin=10_000),
    Limit("one rendering", "16 MiB", 16 * MIB, "16 MiB", {
        "one string": lambda n: send.render('{{ sprig_repeat %d "a" }}' % n),
        "many strings": lambda n: send.render("{{ range %d }}%s{{ end }}" % (n // 64, "a" * 64) + "a" * (n % 64))}),
    Limit("the `filter`", "64 KiB", 64 * KIB, "65536", {
        "one value": lambda n: send.filter("ID == ".ljust(n, "a")),
        "many terms": lambda n: send.filter(("ID == a or " * (n // 11 - 1) + "ID == ").ljust(n, "a"))}),
    Limit("the `filter`", "64 levels", 64, "nested too deeply|65536", {
        "parentheses": lambda n: send.filter(nest("(", n, ")", "ID == a")),
        "negations": lambda n: send.filter(nest("not ", n, "", "ID == a"))}),
    Limit("the `filter`", "100 regular", 100, "more than 100", {
        "terms": lambda n: send.filter(" or ".join(["ID matches a"] * n))}),
    Limit("the cron", "1,000", 1000, "limits are 1000", {"expressions": lambda n: crons(["0 0 1 1 *"] * n)}),
    Limit("the cron", "256 KiB", 256 * KIB, "and 262144", {
        "one expression": lambda n: crons(["0," * ((n - 9) // 2) + "0 0 1 1 *"]),
        "many expressions": lambda n: crons(["0 0 1 1".ljust(length - 1) + "*" for length in shares(n, 1000)])}),
    Limit("the regular expressions", "500,000", 500_000, "500000 instructions", {
        "few patterns": lambda n: constraints(["a" * length for length in shares(n, 5)]),
        "many patterns": lambda n: constraints(["a" * length for length in shares(n, 500)])}, margin=10_000),
    Limit("one regular expression", "2 MiB", 2 * MIB, "2 MiB", {
        # RE2 gives two thirds of the memory to the program, and an instruction has eight bytes.
        "text": lambda n: constraints(["a" * (n // 12)])}, margin=10 * KIB),
    Limit("one regular expression", "500,000,000", 500_000_000, "limit for this regular expression", {
        "long text": lambda n: send.filter(f"Meta.a matches {'b' * 1000}", "a" * (n // 1000)),
        "long pattern": lambda n: send.filter(f"Meta.a matches {'b' * 50_000}", "a" * (n // 50_000))},
        margin=5_000_000),
    Limit("a job file", "16 MiB", 16 * MIB, "16777216", {
        "one comment": lambda n: send.parse("#" * (n - 11)),
        "many comments": lambda n: send.parse((("#" * 63 + "\n") * (n // 64))[:n - 11])}),
    Limit("a job file", "200 levels", 200, "200 levels", {
        "lists": lambda n: send.evaluate(nest("[", n, "]")),
        "objects": lambda n: send.evaluate(nest("{a=", n, "}")),
        "calls": lambda n: send.evaluate(nest("abs(", n, ")"))}, margin=3),
    Limit("a job file", "2,000,000", 2_000_000, "2000000 tokens", {
        "newlines": lambda n: send.parse("\n" * n),
        "one list": lambda n: send.evaluate("try(1, [%s])" % ("1," * (n // 2)))}, margin=50),
    Limit("a job file", "524,288 steps", 524_288, "524288 steps", {
        # A step counts as 64 bytes of the same budget, and each element's values add 20.
        "one list": lambda n: send.evaluate("[%s]" % ("!true," * (n * 64 // 84)))}, margin=1000),
    Limit("a job file", "32 MiB", 32 * MIB, "32 MiB", {
        "one string": lambda n: send.evaluate(f'replace("{"a" * (n // 8192)}", "a", "{"a" * 8192}")')}, margin=MIB),
    Limit("JSON, YAML, CSV", "500,000", 500_000, "500000", {
        "JSON": lambda n: send.evaluate('jsondecode("[%s1]")' % ("1," * (n - 2))),
        "YAML": lambda n: send.evaluate('yamldecode("[%s1]")' % ("1," * (n - 2))),
        "CSV": lambda n: send.evaluate('csvdecode("%s")' % ("a\\n" * n)),
        "split": lambda n: send.evaluate('split("", "%s")' % ("a" * n))}),
]

LIMITS = JOB_LIMITS + NETWORK_LIMITS + BUDGETS
# Rows with a time or a rate, and one that exempts this machine. The listeners' unit tests cover them.
OTHER_ROWS = ["`wait` of", "Idle connection", "`https_handshake_timeout`", "`http_max_requests_per_client`",
              "`rpc_max_conns_per_client`"]
