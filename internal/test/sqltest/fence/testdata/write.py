"""Appends versions to the log of the tests: write.py DRIVER ADDRESS"""

import importlib
import random
import sys
import time

from holdfast_lock import Token, fence

driver, address = sys.argv[1:]
db = importlib.import_module(driver).connect(address)
print("ready", flush=True)
passed = refused = 0
for _ in range(200):
    version = time.time_ns() // 1000 - random.randrange(10_000)
    tokens = [Token("\uff5e", version), Token("\U0001f600", version)]
    try:
        with fence.transaction(db, tokens) as cursor:
            for token in tokens:
                cursor.execute(
                    "INSERT INTO written (key, place, version) "
                    f"SELECT '{token.key}', coalesce(max(place), 0) + 1, "
                    f"{version} FROM written WHERE key = '{token.key}'"
                )
        passed += 1
    except fence.Stale:
        refused += 1
print(passed, "passed,", refused, "refused")
