// SPDX-License-Identifier: Apache-2.0
// Fuzzes the import of Nomad's snapshots. The input is also read as bare records, which a fuzzer could not
// reach through the archive's checksums.
#include <sys/mman.h>
#include <unistd.h>

#include <sstream>

#include "base/files.h"
#include "migrate/snapshot/import.h"
#include "migrate/snapshot/preflight.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover;
    using namespace drover::migrate;
    const std::string bytes(reinterpret_cast<const char*>(data), size);
    const UniqueFd file(::memfd_create("snapshot", MFD_CLOEXEC));
    if (!write_all(file.get(), bytes) || ::lseek(file.get(), 0, SEEK_SET) != 0) std::abort();
    (void)read_nomad_snapshot(file.get(), "input", [](int, Record&) { return Status(); });
    (void)decode_msgpack(bytes);

    Importer importer;
    std::istringstream stream(bytes);
    (void)read_nomad_records(stream, [&](int type, Record& record) { return importer.add(type, record); });
    if (auto imported = importer.finish({1, ""}, std::nullopt, 1))
        run_preflight(imported->state, {}, imported->report);
    return 0;
}
