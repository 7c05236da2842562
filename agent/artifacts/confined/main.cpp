// SPDX-License-Identifier: Apache-2.0
// drover-confined processes untrusted artifacts. It may write only to its working directory, which is passed
// as descriptor 3, and to the paths in leading `--write PATH` arguments.
//
//   drover-confined unpack FORMAT NAME BYTES_MAX FILES_MAX   unpacks stdin; see unpack.h
//   drover-confined run PROGRAM [ARG...]                     executes the program
//
// run_confined() starts it as a dedicated user. Errors go to stderr.
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <clocale>
#include <cstdio>
#include <cstring>

#include "agent/artifacts/confined/confine.h"
#include "agent/artifacts/confined/unpack.h"
#include "base/strings.h"

#ifdef DROVER_SANITIZED
// LeakSanitizer cannot work inside the sandbox.
extern "C" const char* __asan_default_options() {
    return "detect_leaks=0";
}
#endif

namespace drover::confined {
namespace {

constexpr int kDirectory = 3;
[[maybe_unused]] constexpr rlim_t kUnpackMemory = 2u << 30;  // decompression can need up to 1 GB

int fail(const std::string& why) {
    std::fprintf(stderr, "%s\n", why.c_str());
    return 1;
}

int unpack_archive(char** words) {
    const auto bytes = parse_uint(words[2]), files = parse_uint(words[3]);
    if (!bytes || !files) return fail("usage: drover-confined unpack FORMAT NAME BYTES_MAX FILES_MAX");
#ifndef DROVER_SANITIZED  // sanitizers map terabytes of address space, so they run without the limit
    const rlimit memory{kUnpackMemory, kUnpackMemory};
    ::setrlimit(RLIMIT_AS, &memory);
#endif
    const Status done = unpack(0, {words[0], words[1], *bytes, *files});
    return done ? 0 : fail(done.error().message());
}

}  // namespace
}  // namespace drover::confined

int main(int argc, char** argv) {
    using namespace drover::confined;
    std::vector<const char*> writable;
    for (; argc > 2 && std::strcmp(argv[1], "--write") == 0; argc -= 2, argv += 2)
        writable.push_back(argv[2]);
    const bool unpacks = argc == 6 && std::strcmp(argv[1], "unpack") == 0;
    const bool runs = argc >= 3 && std::strcmp(argv[1], "run") == 0;
    if (!unpacks && !runs)
        return fail("usage: drover-confined unpack FORMAT NAME BYTES_MAX FILES_MAX | run PROGRAM [ARG...]");
    std::setlocale(LC_CTYPE, "C.UTF-8");  // for non-ASCII file names in archives
    if (runs) appear_as_nobody();
    if (::fchdir(kDirectory) != 0 ||
        !confine(kDirectory, unpacks ? Reads::OnlyItsDirectory : Reads::Everything, writable))
        return fail(std::string("cannot enter the sandbox: ") + std::strerror(errno));
    ::fcntl(kDirectory, F_SETFD, FD_CLOEXEC);
    if (unpacks) return unpack_archive(argv + 2);
    ::execvp(argv[2], argv + 2);
    return fail(std::string(argv[2]) + ": " + std::strerror(errno));
}
