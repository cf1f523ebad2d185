cat >invoice.py <<'end'
import sqlite3, subprocess
def lock(*flags): return int(subprocess.check_output(["holdfast", "lock", "invoice/2031", *flags], text=True).split("@")[1])
db = sqlite3.connect(":memory:", isolation_level=None)
db.execute("CREATE TABLE invoice AS SELECT 2031 AS id, 0 AS total, 0 AS version")
show, write = open("invoice.sql").read().splitlines()
anna, ben = lock("--exp", "50ms"), lock("--exp", "1m", "-w", "10s")  # the first is too short for what she does
assert db.execute(show, {"version": ben}).rowcount == 1
assert db.execute(write, {"version": anna, "total": 17}).rowcount == 0
assert db.execute(write, {"version": ben, "total": 18}).rowcount == 1
db.execute("UPDATE invoice SET total = 0, version = 0")  # start again, with programs that only write
assert db.execute(write, {"version": ben, "total": 18}).rowcount == 1
assert db.execute(write, {"version": anna, "total": 17}).rowcount == 0
print("one writer")
end
python3 invoice.py 2>&1 | grep 'one writer'
