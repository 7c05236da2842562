# SPDX-License-Identifier: Apache-2.0
"""Checks on generated layers that unpacking them independently gives the same root as applying them in order."""
import os
import random
import stat
import subprocess
import tarfile
import tempfile
import unittest
from collections import Counter
from pathlib import Path

from image_builder import Entry, directory, file, layer, symlink
from require import BUILD, require

require(os.geteuid() == 0, "needs root")

PLUGIN = f"{BUILD}/lib/drover/plugins/drover-driver-oci"
SEEDS, LAYERS, MTIME_MAX = int(os.environ.get("DROVER_LAYER_SEEDS", "20")), 4, 1000


def random_layer(chance: random.Random) -> bytes:
    """Uses few names, so that entries meet those of lower layers. Most have a listed parent and a new path."""
    def any_path() -> str:
        return "/".join(chance.choices("ab", k=chance.randint(1, 2)))

    entries: list[Entry] = []
    parents, written = [""], ["a/a"]
    for _ in range(10):
        unusual = chance.random() < 0.08
        parent = any_path() + "/" if unusual and chance.random() < 0.5 else chance.choice(parents)
        name = chance.choice("ab")
        path, fields = parent + name, {"uid": chance.randrange(3), "mtime": chance.randrange(MTIME_MAX)}
        if chance.random() < 0.15:
            entries.append(file(parent + chance.choice([f".wh.{name}", ".wh..wh..opq"])))
            continue
        if not unusual and any(info.name == path for info, _ in entries):
            continue
        entries += chance.choices([directory(path, chance.choice([0o755, 0o2770]), **fields),
                                   file(path, str(chance.random()), **fields), symlink(path, "/" + any_path()),
                                   file(path, type=tarfile.LNKTYPE, linkname=written[-1]),
                                   file(path, type=tarfile.CHRTYPE)], [30, 15, 4, 2, 1])
        if entries[-1][0].isdir():
            parents.append(path + "/")
        else:
            written.append(path)
    return layer(*entries)


def unpack(mode: str, scratch: Path, source: Path, lower: list[Path]) -> bool:
    scratch.mkdir(exist_ok=True)
    command: list[str | Path] = ["sh", "-c", 'exec "$@" 3<"$0"', source, PLUGIN, "unpack", mode, scratch, *lower]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def view(layers: list[Path], root: Path) -> dict[str, tuple[object, ...]]:
    """Describes each file in an overlay of the layers. Times that no entry has set are left out."""
    options = "lowerdir=" + ":".join(map(str, [*reversed(layers), root]))
    subprocess.run(["mount", "-t", "overlay", "-o", options, "overlay", root], check=True)
    files: dict[str, tuple[object, ...]] = {}
    try:
        for parent, directories, others in os.walk(root):
            for path in (Path(parent, name) for name in directories + others):
                info = path.lstat()
                content = path.readlink() if path.is_symlink() else path.is_file() and path.read_text()
                files[str(path)] = stat.filemode(info.st_mode), info.st_uid, min(info.st_mtime, MTIME_MAX), content
    finally:
        subprocess.run(["umount", root], check=True)
    return files


class Layers(unittest.TestCase):
    def compare(self, chance: random.Random, folder: Path, seen: Counter[str]) -> None:
        archive, root = folder / "tar", folder / "root"
        root.mkdir()
        lower: list[Path] = []
        for index in range(LAYERS):
            archive.write_bytes(random_layer(chance))
            ordered, alone = folder / f"ordered{index}", folder / f"alone{index}"
            valid = unpack("layer", ordered, archive, lower)
            if not unpack("alone", alone, archive, []):
                seen["dependent"] += 1
                lower += [ordered / "overlay/upper"] * valid
                continue
            self.assertTrue(valid)
            has_whiteouts = (alone / "file").stat().st_size > 0
            seen["whiteouts" if has_whiteouts else "plain"] += 1
            self.assertTrue(not has_whiteouts or unpack("whiteouts", alone, alone / "file", lower))
            expected = view([*lower, ordered / "overlay/upper"], root)
            lower.append(alone / "overlay/upper")
            self.assertEqual(view(lower, root), expected, f"layer {index}")

    def test_both_ways_give_the_same_root(self) -> None:
        seen: Counter[str] = Counter()
        for seed in range(SEEDS):
            with self.subTest(seed=seed), tempfile.TemporaryDirectory() as folder:
                self.compare(random.Random(seed), Path(folder), seen)
        self.assertEqual(set(seen), {"dependent", "whiteouts", "plain"})


if __name__ == "__main__":
    unittest.main()
