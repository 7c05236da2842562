// SPDX-License-Identifier: Apache-2.0
// Makes the C++ runtime call arc4random and _dl_find_object, and exits with 0 if both work.
#include <random>

int main() {
    std::random_device random("arc4random");
    try {
        throw random();
    } catch (unsigned first) {
        return first == random() && first == random() ? 1 : 0;
    }
}
