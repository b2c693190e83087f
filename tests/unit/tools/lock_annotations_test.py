#!/usr/bin/env python3
"""tools/dev/lock_annotations.h makes clang find an access without its lock, and accept one with it."""

import pathlib
import subprocess
import unittest

from outside_program import need_program

ANNOTATIONS = pathlib.Path(__file__).resolve().parents[3] / "tools/dev/lock_annotations.h"
SOURCE = """
#include <condition_variable>
#include <mutex>
#include <shared_mutex>
#include "absl/base/thread_annotations.h"
std::mutex mutex;
std::shared_mutex shared;
std::condition_variable changed;
int count ABSL_GUARDED_BY(mutex);
int table ABSL_GUARDED_BY(shared);
"""
RIGHT = [
    "std::lock_guard lock(mutex); ++count;",
    "std::unique_lock lock(mutex); changed.wait(lock); ++count; lock.unlock(); lock.lock(); ++count;",
    "std::shared_lock lock(shared); [[maybe_unused]] const int seen = table;",
    "std::unique_lock lock(shared); ++table;",
]
WRONG = [
    "++count;",
    "{ std::lock_guard lock(mutex); } ++count;",
    "std::unique_lock lock(mutex); lock.unlock(); ++count;",
    "std::lock_guard lock(mutex); ++table;",
    "std::shared_lock lock(shared); ++table;",
]


class LockAnnotationsTest(unittest.TestCase):
    def test_exactly_the_wrong_functions_are_reported(self):
        bodies = RIGHT + WRONG
        text = SOURCE + "".join(f"#line {100 + i}\nvoid F{i}() {{ {body} }}\n" for i, body in enumerate(bodies))
        need_program(self, "clang++-22")
        library = subprocess.check_output([pathlib.Path(ANNOTATIONS).with_name("clang_flag")], text=True).strip()
        done = subprocess.run(["clang++-22", library, "-std=c++23", "-fsyntax-only", "-Wthread-safety", "-include",
                               ANNOTATIONS, "-x", "c++", "-"], input=text, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual([body for i, body in enumerate(bodies) if f"<stdin>:{100 + i}:" in done.stderr], WRONG)


if __name__ == "__main__":
    unittest.main()
