"""The controls of lint.py: each linter finds a planted mistake, unless its file is exempt."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

PLANTED = {
    "test_unused.py": ("import os\n", "F401"),
    "untyped.py": ("def f(x):\n    return x\n", "no-untyped-def"),
    "unquoted": ("#!/bin/sh\nls $1\n", "SC2086"),
    "same.go": ("package same\n\nfunc F(x int) { x = x }\n", "self-assignment"),
    "Star.java": ("import java.util.*;\n\nclass Star {}\n", "AvoidStarImport"),
    "unknown.js": ("missing();\n", "no-undef"),
}


def lint(exempt):
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["git", "init", "--quiet", folder], check=True)
        Path(folder, "hack/lint").mkdir(parents=True)
        Path(folder, "hack/lint/exempt.txt").write_text("\n".join(exempt))
        for name, (text, _) in PLANTED.items():
            Path(folder, name).write_text(text)
        command = [sys.executable, Path(__file__).resolve().with_name("lint.py")]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        return done.returncode, done.stderr


class Controls(unittest.TestCase):
    def test_each_linter_finds_its_mistake(self):
        code, output = lint([])
        self.assertEqual(code, 1)
        for _, finding in PLANTED.values():
            self.assertIn(finding, output)

    def test_exempt_files_pass(self):
        self.assertEqual(lint(PLANTED), (0, ""))

    def test_a_moved_file_asks_for_its_new_path(self):
        code, output = lint([*PLANTED, "moved.py"])
        self.assertEqual(code, 1)
        self.assertIn("moved.py does not exist", output)
