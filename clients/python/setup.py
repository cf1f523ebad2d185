"""Derives the version from the commit count, so that `pip install -U` upgrades
the package."""

import subprocess

from setuptools import setup


def commits():
    try:
        return int(
            subprocess.check_output(
                ["git", "rev-list", "--count", "HEAD"],
                stderr=subprocess.DEVNULL,
            )
        )
    except (OSError, subprocess.CalledProcessError):
        return 0  # a copy without its history


setup(version=f"0.1.{commits()}")
