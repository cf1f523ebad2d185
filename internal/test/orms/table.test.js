// Runs the examples of docs/database-writes.md against PostgreSQL. `make test-orms` builds the drivers first.
//
// A driver is a process that wraps one example. It reads commands, one per line, and responds to each with
// "ok", or with "error" and a message:
//
//	load                           loads all accounts through the ORM, without a lock
//	transfer SOURCE TARGET AMOUNT  calls the example
//	slow SOURCE TARGET AMOUNT      calls the example, and runs other queries for 12 s between its writes
//	cancel SOURCE TARGET AMOUNT    calls the example, and cancels it between its writes (AsyncSession only)
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { after, before, suite, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { startPostgres } from "../../../clients/typescript/test/postgres.js";
import { serve, until } from "../../../clients/typescript/test/server.js";
import { codeUnder } from "./guide.js";

const python = process.env.HOLDFAST_TEST_PYTHON;
const drivers = {
  SQLAlchemy: [python, "drivers/with_sqlalchemy.py", "dist/sqlalchemy_example.py"],
  AsyncSession: [python, "drivers/with_asyncsession.py", "dist/asyncsession_example.py"],
  Django: [python, "drivers/with_django.py", "dist/django_example.py"],
  "Prisma 7": [process.execPath, "dist/out/dist/prisma7.js"],
  "Prisma 8": [process.execPath, "dist/out/dist/prisma8.js"],
  TypeORM: [process.execPath, "dist/out/dist/typeorm.js"],
  Drizzle: [process.execPath, "dist/out/dist/drizzle.js"],
  "postgres.js 3": [process.execPath, "dist/out/dist/postgres-js3.js"],
  "postgres.js 4": [process.execPath, "dist/out/dist/postgres-js4.js"],
  GORM: ["dist/gorm"],
};

// Debian's Python, which replaces environment.yml if micromamba is missing, may lack the asynchronous driver.
const lacksAsyncpg = python === "/usr/bin/python3" && spawnSync(python, ["-c", "import asyncpg"]).status !== 0;
const skips = { AsyncSession: lacksAsyncpg && "asyncpg is not installed: apt-get install python3-asyncpg" };

let postgres;
let databases = 0;

async function connect(database) {
  const client = new pg.Client({ ...postgres.settings, database });
  await client.connect();
  return client;
}

/** Starts a driver, and stops it after the test. */
async function startDriver(t, [program, ...args], env) {
  const child = spawn(program, args, { env, stdio: ["pipe", "pipe", "inherit"] });
  await once(child, "spawn");
  t.after(() => child.kill("SIGKILL"));
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  async function send(command) {
    child.stdin.write(`${command}\n`);
    return (await lines.next()).value ?? "the driver has exited";
  }
  return { child, send };
}

/** Creates a lock server, a database and three drivers. The cases of one ORM share them, because drivers start slowly. */
async function newBank(t, command) {
  const database = `bank_${++databases}`;
  const admin = await connect("postgres");
  await admin.query(`CREATE DATABASE ${database}`);
  await admin.end();

  const db = await connect(database);
  t.after(() => db.end());
  await db.query(codeUnder("Create the token table"));
  // The sequence counts the writes, including those that are rolled back.
  await db.query(`
    CREATE SEQUENCE writes;
    CREATE TABLE account (id int PRIMARY KEY, balance int NOT NULL CHECK (nextval('writes') > 0));
    INSERT INTO account VALUES (1, 100), (2, 100)`);

  const { url } = await serve(t, "-H", "127.0.0.1");
  const { host, user } = postgres.settings;
  const env = { ...process.env, HOLDFAST_SERVER: url, PGHOST: host, PGUSER: user, PGDATABASE: database };
  const processes = await Promise.all([1, 2, 3].map(() => startDriver(t, command, env)));

  return {
    db,
    processes,
    reset: () => db.query("DELETE FROM holdfast_fence; UPDATE account SET balance = 100"),
    balances: async () => (await db.query("SELECT balance FROM account ORDER BY id")).rows.map((row) => row.balance),
    writes: async () => Number((await db.query("SELECT last_value FROM writes")).rows[0].last_value),
  };
}

/** Waits until the query returns a row. */
function untilRow(db, query) {
  return until(async () => {
    await sleep(50);
    return (await db.query(query)).rowCount > 0;
  }, 60_000);
}

/** Stops the owner's process within a transfer of 10. `late` is the response, which arrives after the process resumes. */
async function pauseInTransfer(db, owner) {
  // Otherwise a driver that prepares its statements would stop before its first read.
  assert.equal(await owner.send("transfer 1 2 0"), "ok");

  // The table lock delays the owner's first read, so that the owner stops between that read and its write.
  await db.query("BEGIN; LOCK TABLE account");
  const late = owner.send("transfer 1 2 10");
  const blocked = `SELECT FROM pg_locks WHERE NOT granted AND relation = 'account'::regclass
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`;
  await untilRow(db, blocked);
  owner.child.kill("SIGSTOP");
  await db.query("COMMIT");
  return { late };
}

const pausedOwner = "an owner that is paused beyond its TTL does not overwrite its successor";

// Each case starts with a balance of 100 in the accounts 1 and 2.
const cases = {
  async "processes that have loaded the rows before locking lose no update"({ processes, balances }) {
    const transfers = ["transfer 1 2 1", "transfer 1 2 3", "transfer 2 1 2"];
    for (let round = 0; round < 10; round++) {
      for (const { send } of processes) assert.equal(await send("load"), "ok");
      const responses = await Promise.all(processes.map(({ send }, i) => send(transfers[i])));
      assert.deepEqual(responses, ["ok", "ok", "ok"]);
    }
    assert.deepEqual(await balances(), [80, 120]);
  },

  async "work that fails between two writes leaves neither"({ processes: [{ send }], balances, writes }) {
    const earlierWrites = await writes();
    assert.match(await send("transfer 1 3 10"), /^error /); // Account 3 does not exist.
    assert.equal(await writes(), earlierWrites + 1);
    assert.deepEqual(await balances(), [100, 100]);

    assert.equal(await send("transfer 1 2 1"), "ok");
    assert.deepEqual(await balances(), [99, 101]);
  },

  async [pausedOwner]({ db, processes: [owner, successor], balances }) {
    const { late } = await pauseInTransfer(db, owner);
    assert.equal(await successor.send("transfer 1 2 1"), "ok");
    owner.child.kill("SIGCONT");
    const response = await late;
    assert.deepEqual(await balances(), [99, 101]);
    assert.match(response, /^error /);

    assert.equal(await owner.send("transfer 1 2 10"), "ok");
    assert.deepEqual(await balances(), [89, 111]);
  },

  async "work that outlasts the idle timeout beside a busy pool leaves both writes or neither"({ orm, processes: [{ send }], balances, writes }) {
    // The guide turns the timeout off for postgres.js 3.
    const commits = orm === "postgres.js 3";
    const earlierWrites = await writes();
    const response = await send("slow 1 2 10");
    assert.deepEqual(await balances(), commits ? [90, 110] : [100, 100]);
    assert.match(response, commits ? /^ok$/ : /^error /);
    assert.equal(await writes(), earlierWrites + (commits ? 2 : 1));

    assert.equal(await send("transfer 1 2 1"), "ok");
    assert.deepEqual(await balances(), commits ? [89, 111] : [99, 101]);
  },

  // This is the state that an owner finds if it was paused before it began its transaction.
  async "an owner writes nothing if the database has seen a newer token"({ db, processes: [{ send }], balances }) {
    await db.query("INSERT INTO holdfast_fence VALUES ('account/2', $1)", [Number.MAX_SAFE_INTEGER]);
    assert.match(await send("transfer 1 2 10"), /^error .*account\/2.*newe/);
    assert.deepEqual(await balances(), [100, 100]);
  },
};

// These cases apply to one row each. They replace a common case of the same name.
const specialCases = {
  AsyncSession: {
    async "a cancellation between two writes leaves neither"({ db, processes: [{ send }], balances, writes }) {
      const earlierWrites = await writes();
      assert.match(await send("cancel 1 2 10"), /^error CancelledError/);
      assert.equal(await writes(), earlierWrites + 1);
      assert.deepEqual(await balances(), [100, 100]);
      await db.query("SELECT FROM account FOR UPDATE NOWAIT"); // This fails if the transaction is still open.

      assert.equal(await send("transfer 1 2 1"), "ok");
      assert.deepEqual(await balances(), [99, 101]);
    },
  },

  "postgres.js 3": {
    // Without the idle timeout, the successor gets the lock and then waits for the owner's transaction.
    async [pausedOwner]({ db, processes: [owner, successor], balances }) {
      const { late } = await pauseInTransfer(db, owner);
      const next = successor.send("transfer 1 2 1");
      const waiting = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'transactionid'";
      await untilRow(db, waiting);
      owner.child.kill("SIGCONT");
      await late; // The owner commits, even if it then reports the lost lock.
      assert.equal(await next, "ok");
      assert.deepEqual(await balances(), [89, 111]);
    },

    async "a disconnect between two writes leaves neither"({ db, processes: [{ send }], balances }) {
      const slow = send("slow 1 2 10");
      await untilRow(db, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE datname = current_database() AND state = 'idle in transaction' AND query LIKE 'update%'`);
      assert.match(await slow, /^error /);
      assert.deepEqual(await balances(), [100, 100]);

      assert.equal(await send("transfer 1 2 1"), "ok");
      assert.deepEqual(await balances(), [99, 101]);
    },
  },
};

// The paused and slow owners mostly wait, so all ORMs run at the same time.
suite("docs/database-writes.md", { concurrency: true }, () => {
  before(async () => {
    postgres = await startPostgres();
  });
  after(() => postgres?.stop());

  for (const [orm, command] of Object.entries(drivers)) {
    test(orm, { timeout: 300_000, concurrency: 1, skip: skips[orm] }, async (t) => {
      const bank = await newBank(t, command);
      for (const [name, check] of Object.entries({ ...cases, ...specialCases[orm] })) {
        await bank.reset();
        await t.test(name, () => check({ orm, ...bank }));
      }
    });
  }
});
