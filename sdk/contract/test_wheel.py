"""What the wheel of the Python client contains besides its code."""

import subprocess
import sys
import tempfile
import unittest
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = "import sys, flit_core.buildapi as flit; print(flit.build_wheel(sys.argv[1]))"


class Wheel(unittest.TestCase):
    def test_it_has_the_licence_and_the_readme(self):
        source = ROOT / "sdk/python"
        with tempfile.TemporaryDirectory() as folder:
            command = [sys.executable, "-c", BUILD, folder]
            name = subprocess.check_output(command, cwd=source, text=True).strip()
            with zipfile.ZipFile(Path(folder) / name) as wheel:
                files = {Path(path).name: wheel.read(path) for path in wheel.namelist()}
        self.assertEqual(files["LICENSE"], (ROOT / "LICENSE").read_bytes())
        self.assertIn((source / "README.md").read_bytes(), files["METADATA"])
