// SPDX-License-Identifier: Apache-2.0
// drover::Directory reads, writes and removes files in a tree that a task or an image controls. Neither ".."
// nor a symbolic link leads out of the tree.
#pragma once
#include "base/directory.h"
