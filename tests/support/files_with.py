# SPDX-License-Identifier: Apache-2.0
"""Searches a directory for leaked secrets."""
import contextlib
import os


def files_with(text: str, folder: str) -> list[str]:
    """Returns the files under `folder` that contain `text`. Skips mount points, since those hold in-memory file
    systems."""
    found = []
    for root, folders, names in os.walk(folder):
        folders[:] = [name for name in folders if not os.path.ismount(os.path.join(root, name))]
        for name in names:
            path = os.path.join(root, name)
            if os.path.isfile(path) and not os.path.islink(path):
                # A running agent may rename a file between the listing and the read.
                with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
                    if text.encode() in file.read():
                        found.append(path)
    return found
