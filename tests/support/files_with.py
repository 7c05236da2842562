# SPDX-License-Identifier: Apache-2.0
"""Searches a directory for leaked secrets."""
import contextlib
import os


def files_with(text: str, folder: str) -> list[str]:
    """Returns the files that contain the text. Skips mounts below the folder, which are in memory."""
    found = []
    for root, folders, names in os.walk(folder):
        folders[:] = [name for name in folders if not os.path.ismount(os.path.join(root, name))]
        for name in names:
            path = os.path.join(root, name)
            if os.path.isfile(path) and not os.path.islink(path):
                with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:  # a live agent renames files
                    if text.encode() in file.read():
                        found.append(path)
    return found
