"""Builds a program of bench/ for tools/soak, with the library of the checkout or of a commit."""

import fcntl
import pathlib
import shutil
import subprocess
import sys

import release

ROOT = pathlib.Path(__file__).resolve().parents[3]


class BuildError(OSError):
    pass


def run_quietly(*command: str) -> bool:
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode != 0:
        print(done.stdout, file=sys.stderr)
    return done.returncode == 0


def build_checkout(program: str) -> pathlib.Path:
    script = f". tools/dev/jobs.sh; grid_build release {program}"
    if subprocess.run(["sh", "-c", script], cwd=ROOT, check=False).returncode != 0:
        raise BuildError(f"can't build {program}")
    return ROOT / "build/release/bin" / program


def resolve(name: str) -> str:
    commit = subprocess.run(["git", "rev-parse", "--verify", f"{name}^{{commit}}"], cwd=ROOT, capture_output=True,
                            text=True, check=False).stdout.strip()
    if not commit:
        raise BuildError(f"this clone lacks the commit {name}")
    return commit


def build_commit(program: str, name: str, copy: pathlib.Path) -> None:
    commit = resolve(name)
    folder = ROOT / "build/releases" / commit[:7]
    folder.mkdir(parents=True, exist_ok=True)
    print(f"soak: building {program} in {folder.relative_to(ROOT)}", flush=True)
    jobs = subprocess.check_output(["sh", "-c", ". tools/dev/jobs.sh; grid_jobs release"], cwd=ROOT, text=True).strip()
    with open(folder / "lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not release.build(ROOT, folder, [program], jobs, run_quietly, [], commit):
            raise BuildError(f"can't build {program} with the library of {name}")
        shutil.copy(release.programs_folder(folder) / program, copy)
