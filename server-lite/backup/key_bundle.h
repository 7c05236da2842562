// SPDX-License-Identifier: Apache-2.0
// Encrypts and decrypts the root keys stored in a snapshot, and checks that a keyring can decrypt the
// snapshot's state.
#pragma once
#include <string>
#include <vector>

#include "proto/raft/snapshot.pb.h"
#include "server-lite/backup/data_key.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/state/state.h"

namespace drover::server {

std::vector<std::string> root_key_ids(const State& state);

// Checks that `keys` contains every root key that `state` uses, and that they decrypt its variables and
// signing keys. Variables whose key an operator removed by force are not checked.
Status check_root_keys(const State& state, const Keyring& keys);

// Encrypts the keys of `state`. Fails if check_root_keys() does.
Result<cmd::KeyBundle> encrypt_key_bundle(const State& state, const Keyring& keys, const DataKey& data_key);
Status decrypt_key_bundle(const cmd::KeyBundle& bundle, const crypto::Key& data_key, Keyring& into);

}  // namespace drover::server
