// SPDX-License-Identifier: Apache-2.0
// Fuzzes the snapshot reader. The input is also passed directly to the parser of the root keys, which a
// fuzzer could not reach through the checksums and encryption.
#include <google/protobuf/stubs/logging.h>
#include <sys/mman.h>

#include <cstdlib>

#include "base/files.h"
#include "server-lite/backup/archive.h"
#include "server-lite/backup/key_bundle.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover;
    using namespace drover::server;
    const google::protobuf::LogSilencer quiet;
    const std::string bytes(reinterpret_cast<const char*>(data), size);
    const UniqueFd file(::memfd_create("snapshot", MFD_CLOEXEC));
    if (!write_all(file.get(), bytes) || ::lseek(file.get(), 0, SEEK_SET) != 0) std::abort();
    cmd::KeyBundle bundle;
    const auto skip = [](std::string_view) { return Status(); };
    (void)read_archive(file.get(), "input", skip, &bundle);
    (void)describe_wrapping(bundle.wrapped_key());
    // The empty passphrase keeps fuzzing fast: it is rejected after the wrapped key is parsed, but before
    // scrypt runs.
    if (unwrap_data_key(bundle.wrapped_key(), {.passphrase_file = "/dev/null"})) std::abort();

    const auto key = crypto::Key::from(std::string(crypto::Key::kBytes, 'k')).value();
    const auto keys = Keyring::open("").value();
    if (decrypt_key_bundle(bundle, key, *keys)) std::abort();
    bundle.set_root_keys(crypto::encrypt(key, bytes, bundle.wrapped_key()).value());
    (void)decrypt_key_bundle(bundle, key, *keys);
    return 0;
}
