"""Runs statements on a SQLite database for driver.mjs: sqlite.py FILE

Each input line is a JSON array of a statement and its parameters. Each output
line is a JSON object with either the rows and the number of changed rows, or
an error. Node.js has built-in SQLite only since version 22.
"""

import json
import sqlite3
import sys

db = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
for line in sys.stdin:
    try:
        cursor = db.execute(*json.loads(line))
        answer = {"rows": cursor.fetchall(), "changes": cursor.rowcount}
    except sqlite3.Error as error:
        answer = {"error": str(error)}
    print(json.dumps(answer), flush=True)
