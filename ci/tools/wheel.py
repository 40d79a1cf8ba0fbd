"""Packs Tribunal's binaries into a wheel, so that `pip install` needs no Rust.

python3 ci/tools/wheel.py BINARY... DIRECTORY
"""

import base64
import hashlib
import re
import stat
import sys
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# The processors by their `e_machine`, the field at this place in an executable.
PROCESSORS = {62: "x86_64", 183: "aarch64"}
MACHINE = slice(18, 20)


def processor_of(binaries: dict[str, bytes]) -> str:
    machines = {int.from_bytes(data[MACHINE], "little") for data in binaries.values()}
    if len(machines) != 1 or not machines <= PROCESSORS.keys():
        sys.exit("expected binaries for one processor: x86-64 or arm64")
    return PROCESSORS[machines.pop()]


def record_line(path: str, data: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
    return f"{path},sha256={digest},{len(data)}\n"


def build(binaries: dict[str, bytes], directory: Path) -> Path:
    # The release is built with Python 3.10, which has no tomllib.
    manifest = (ROOT / "Cargo.toml").read_text()
    package = dict(re.findall(r'(?m)^(version|license) = "(.*)"', manifest))
    # pip refuses the wheel where glibc is older than the newest symbol that a binary needs.
    glibc = max(map(int, re.findall(rb"\0GLIBC_2\.(\d+)", b"".join(binaries.values()))))
    # On PyPI, `tribunal` is another project.
    name = f"tribunal_dst-{package['version']}"
    tag = f"py3-none-manylinux_2_{glibc}_{processor_of(binaries)}"
    info = f"{name}.dist-info"
    metadata = (
        f"Metadata-Version: 2.4\nName: tribunal-dst\nVersion: {package['version']}\n"
        f"Summary: Deterministic simulation testing\nLicense-Expression: {package['license']}\n"
    )
    scripts = {f"{name}.data/scripts/{command}": data for command, data in binaries.items()}
    files = scripts | {
        f"{info}/METADATA": metadata.encode(),
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nRoot-Is-Purelib: false\nTag: {tag}\n".encode(),
    }
    files |= {f"{info}/licenses/{it.name}": it.read_bytes() for it in ROOT.glob("LICENSE-*")}
    record = "".join(record_line(path, data) for path, data in files.items())
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()

    directory.mkdir(parents=True, exist_ok=True)
    wheel = directory / f"{name}-{tag}.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = (stat.S_IFREG | (0o755 if path in scripts else 0o644)) << 16
            archive.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return wheel


if __name__ == "__main__":
    match sys.argv[1:]:
        case [*paths, out] if paths:
            print(build({it.name: it.read_bytes() for it in map(Path, paths)}, Path(out)))
        case _:
            sys.exit(__doc__)
