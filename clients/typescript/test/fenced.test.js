// Transactions that refuse an owner whose hold has ended, on real databases.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, connect as connectTo } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, suite, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { fenced, fencedSync, fenceSchema, Holdfast } from "holdfast-client";
import pg from "pg";
import { skip, startPostgres } from "./postgres.js";
import { serve } from "./server.js";

const here = fileURLToPath(new URL(".", import.meta.url));
const token = (version, key = "account/1") => ({ key, version });
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

suite("fenced on PostgreSQL", { timeout: 120_000, skip }, () => {
  let postgres;

  before(async () => {
    postgres = await startPostgres();
    const client = new pg.Client(postgres.settings);
    await client.connect();
    await client.query(fenceSchema);
    await client.query(fenceSchema); // it may be run again
    await client.query("CREATE TABLE account (id bigint PRIMARY KEY, balance bigint NOT NULL)");
    await client.query("CREATE TABLE payment (id text PRIMARY KEY)");
    await client.end();
  });
  after(() => postgres?.stop());

  /** Connects, with an empty account 1. */
  async function connect(t, settings = {}) {
    const client = new pg.Client({ ...postgres.settings, ...settings });
    await client.connect();
    t.after(() => client.end().catch(() => {}));
    return client;
  }

  async function reset(client) {
    await client.query("TRUNCATE account, payment, holdfast_fence");
    await client.query("INSERT INTO account VALUES (1, 100)");
  }

  const balance = async (client) => Number((await client.query("SELECT balance FROM account WHERE id = 1")).rows[0].balance);

  /** Adds to the balance as a program does that reads first. */
  const add = (client, shown, amount, between = () => {}) =>
    fenced(client, shown, async () => {
      const before = await balance(client);
      await between();
      await client.query("UPDATE account SET balance = $1 WHERE id = 1", [before + amount]);
      return before + amount;
    });

  test("an open transaction is refused, also by a client that asks for no notices", async (t) => {
    const client = await connect(t, { options: "-c client_min_messages=error" });
    await client.query("BEGIN");
    await assert.rejects(fenced(client, token(1), assert.fail), { code: "invalid", message: /already in a transaction/ });
    await client.query("ROLLBACK");
    assert.equal(await fenced(client, token(1), () => "done"), "done");
  });

  test("a late owner is refused, and the newest may write again", async (t) => {
    const client = await connect(t);
    await reset(client);
    assert.equal(await add(client, token(1795398381566575), 1), 101);
    await assert.rejects(add(client, [token(1795398381566574)], 10), {
      name: "FenceError",
      code: "stale",
      message: 'key "account/1": fencing token 1795398381566574 is stale: the database has seen a newer one',
    });
    assert.equal(await add(client, [token(1795398381566575)], 1), 102);
    assert.equal(await balance(client), 102);
  });

  test("no update is lost, and no late one written, whoever pauses where", async (t) => {
    const clients = await Promise.all([connect(t), connect(t)]);
    for (let round = 0; round < 100; round++) {
      await reset(clients[0]);
      const late = () => pause(Math.random() * 4);
      const [old, next] = await Promise.allSettled([
        late().then(() => add(clients[0], token(17), 1, late)),
        late().then(() => add(clients[1], token(18), 10, late)),
      ]);
      assert.equal(next.status, "fulfilled");
      if (old.status === "rejected") assert.equal(old.reason.code, "stale");
      assert.equal(await balance(clients[0]), old.status === "rejected" ? 110 : 111);
    }
  });

  test("a failure rolls back, the version as well", async (t) => {
    const client = await connect(t);
    await reset(client);
    const failing = add(client, token(18), 1).then(() => fenced(client, token(19), () => assert.fail("no money")));
    await assert.rejects(failing, { message: "no money" });
    assert.equal(await add(client, token(18), 1), 102);
  });

  test("an owner that is paused within its transaction keeps the next one out for `idle` at most", async (t) => {
    const client = await connect(t);
    await reset(client);
    const paused = spawn(process.execPath, [join(here, "paused.js")], {
      env: { ...process.env, PGHOST: postgres.settings.host, PGUSER: "test", PGDATABASE: "postgres" },
      stdio: ["pipe", "pipe", "inherit"],
    });
    t.after(() => paused.kill("SIGKILL"));
    const lines = createInterface({ input: paused.stdout })[Symbol.asyncIterator]();
    assert.equal((await lines.next()).value, "reading");
    paused.kill("SIGSTOP");
    assert.equal(await add(client, token(18), 10), 110);
    paused.stdin.end();
    paused.kill("SIGCONT");
    assert.match((await lines.next()).value, /^(25P03|EPIPE|ECONNRESET|connection)/);
    assert.equal(await balance(client), 110);
  });

  test("a commit after a failed statement is an error, since it writes nothing", async (t) => {
    const client = await connect(t);
    const run = async (statement, values) => (await client.query(statement, [...values])).rowCount;
    for (const connection of [client, run]) {
      await reset(client);
      await client.query("INSERT INTO payment VALUES ('p1')");
      const forgiving = fenced(connection, token(17), async () => {
        await client.query("UPDATE account SET balance = 0");
        await client.query("INSERT INTO payment VALUES ('p1')").catch(() => {});
      });
      await assert.rejects(forgiving, { name: "FenceError", code: "rolled_back" });
      assert.equal(await balance(client), 100);
      assert.equal(await fenced(connection, token(16), () => "again"), "again"); // the connection can be used
    }
  });

  for (const form of ["client", "function"]) {
    /** Runs the steps twice as the work of `fenced`. Each call starts a process, because a process warns only once. */
    async function runSteps(...steps) {
      const env = { ...process.env, PGHOST: postgres.settings.host, PGUSER: "test", PGDATABASE: "postgres" };
      const { stdout } = await promisify(execFile)(process.execPath, [join(here, "fenced-steps.js"), form, ...steps], { env });
      return JSON.parse(stdout);
    }

    test(`work that ends the transaction causes one warning and keeps its outcome, with a ${form}`, async () => {
      for (const [steps, outcome] of [
        [["BEGIN", "COMMIT", "SELECT 2"], "done"],
        [["ROLLBACK"], "done"],
        [["BEGIN", "COMMIT", "throw"], "thrown"],
      ]) {
        const { outcomes, warnings } = await runSteps(...steps);
        assert.deepEqual({ steps, outcomes, warnings: warnings.length }, { steps, outcomes: [outcome, outcome], warnings: 1 });
        assert.match(warnings[0], /^HoldfastWarning: .* not protected: .* your ORM's own transaction; .* postgres\.js 3/);
      }
    });

    test(`work that leaves the transaction open causes no warning, with a ${form}`, async () => {
      for (const [steps, outcome] of [
        [["SAVEPOINT inner_work", "ROLLBACK TO inner_work"], "done"],
        [["throw"], "thrown"],
        [["SELECT 1 / 0"], "22012"],
      ]) {
        const { outcomes, warnings } = await runSteps(...steps);
        assert.deepEqual({ steps, outcomes, warnings }, { steps, outcomes: [outcome, outcome], warnings: [] });
      }
    });
  }

  test("successful work with one key costs five round trips", async (t) => {
    const client = await connect(t);
    const query = t.mock.method(client, "query");
    const run = async (statement, values) => (await client.query(statement, [...values])).rowCount;
    for (const connection of [client, run]) {
      query.mock.resetCalls();
      await fenced(connection, token(1, "round-trips"), () => {});
      assert.equal(query.mock.callCount(), 5);
    }
  });

  test("a commit without an answer is in doubt, and one that is refused is not", async (t) => {
    const proxy = createServer((socket) => {
      const server = connectTo(join(postgres.settings.host, ".s.PGSQL.5432"));
      server.pipe(socket);
      socket.on("data", (data) => {
        server.write(data);
        if (data.includes("COMMIT")) server.unpipe(socket).once("data", () => socket.destroy()).resume();
      });
      for (const end of [socket, server]) end.on("error", () => {}).on("close", () => (socket.destroy(), server.destroy()));
    }).listen(0, "127.0.0.1");
    await once(proxy, "listening");
    t.after(() => proxy.close());
    const client = await connect(t);
    await reset(client);
    const behind = await connect(t, { host: "127.0.0.1", port: proxy.address().port });
    await assert.rejects(add(behind, token(17), 1), { name: "FenceError", code: "in_doubt" });
    assert.equal(await balance(client), 101);

    await client.query("CREATE TABLE due (id bigint REFERENCES account DEFERRABLE INITIALLY DEFERRED)");
    await assert.rejects(fenced(client, token(17), () => client.query("INSERT INTO due VALUES (7)")), { code: "23503" });
    await client.query("DROP TABLE due");
  });

  test("a connection that breaks before the commit is not in doubt", async (t) => {
    const client = await connect(t);
    const other = await connect(t);
    await reset(other);
    // The connection can end before `other` receives its response, so listen first.
    const ended = new Promise((resolve) => client.once("end", resolve));
    const broken = fenced(client, token(17), async () => {
      const { rows } = await client.query("SELECT pg_backend_pid() AS pid");
      await other.query("SELECT pg_terminate_backend($1)", [rows[0].pid]);
      await ended;
    });
    await assert.rejects(broken, { name: "FenceError", code: "rolled_back" });
  });

  test("the pool's next user finds a clean connection, however failed work has ended its transaction", async (t) => {
    const pool = new pg.Pool({ ...postgres.settings, max: 1 });
    t.after(() => pool.end());
    for (const [ending, end, expected] of [
      ["commit", (client) => client.query("COMMIT"), 90],
      ["rollback", (client) => client.query("ROLLBACK"), 100],
      ["close", (client) => client.end(), 100],
      ["disconnect", (client) => assert.rejects(client.query("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)")), 100],
    ]) {
      await reset(pool);
      const client = await pool.connect();
      const declined = fenced(client, token(17), async () => {
        await client.query("UPDATE account SET balance = 90");
        await end(client);
        throw new Error("declined");
      });
      await assert.rejects(declined.finally(() => client.release()), { message: "declined" });
      const { rows } = await pool.query("SELECT current_setting('idle_in_transaction_session_timeout') AS idle");
      assert.deepEqual({ ending, idle: rows[0].idle, balance: await balance(pool) }, { ending, idle: "0", balance: expected });
    }
  });

  test("work that releases its client does not roll back the writes of the pool's next user", async (t) => {
    const pool = new pg.Pool({ ...postgres.settings, max: 1 });
    t.after(() => pool.end());
    for (const destroy of [false, true]) {
      await reset(pool);
      const client = await pool.connect();
      const next = pool.query("UPDATE account SET balance = balance + 1");
      const declined = fenced(client, token(17), async () => {
        await client.query("UPDATE account SET balance = 90");
        client.release(destroy);
        if (destroy) await next; // The pool replaces a destroyed client immediately.
        throw new Error("declined");
      });
      await assert.rejects(declined, { message: "declined" });
      await next;
      assert.equal(await balance(pool), 101);
    }
  });

  test("a released client does not keep its place in the pool if the work hangs", async (t) => {
    const pool = new pg.Pool({ ...postgres.settings, max: 1, connectionTimeoutMillis: 30_000 });
    // PostgreSQL's idle timeout can arrive while the pool is closing the client. The pool then reports it.
    pool.on("error", (error) => assert.equal(error.code, "25P03"));
    t.after(() => pool.end());
    await reset(pool);
    const client = await pool.connect();
    await new Promise((started, failed) => {
      fenced(client, token(17), () => new Promise(() => started()), { idle: 2000 }).catch(failed);
    });
    client.release(); // as after the caller's own time limit
    assert.equal(await balance(pool), 100);
  });

  test("what would protect nothing is refused", async (t) => {
    const client = await connect(t);
    await reset(client);
    const pool = new pg.Pool(postgres.settings);
    t.after(() => pool.end());
    const holdfast = new Holdfast((await serve(t)).url);
    const shared = await holdfast.lock(["a", { key: "b", mode: "shared" }]);
    const all = await holdfast.lock("c", { mode: "shared" });
    for (const [connection, tokens, message] of [
      [pool, token(1), /a single connection, not a pool/],
      [client, [], /at least one lock token/],
      [client, shared.tokens, /^tokens: key "b" is shared/],
      [client, all.tokens, /^tokens: key "c" is shared/],
      [client, [token(1), token(2)], /appears twice/],
      [client, token(0), /version 0 is not a valid/],
      [client, token("17"), /version "17" is not a valid/],
      [async () => {}, token(1), /must return the number of rows/],
    ]) {
      await assert.rejects(fenced(connection, tokens, assert.fail), { code: "invalid", message });
    }
    assert.equal(await fenced(client, shared.tokens.slice(0, 1), () => "exclusive"), "exclusive");
    await client.query("BEGIN");
    await assert.rejects(fenced(client, token(1), assert.fail), { code: "invalid", message: /already in a transaction/ });
    await client.query("ROLLBACK");
  });
});

test("several keys are shown in the order of package fence, which is that of UTF-8", async () => {
  const shown = [];
  const run = async (_, [key]) => (key === undefined ? 0 : shown.push(key));
  const keys = ["b", "\u{1f600}", "\uff5e", "a/b", "é", "a"];
  await fenced(run, keys.map((key) => token(1, key)), () => {});
  assert.deepEqual(shown, ["a", "a/b", "b", "é", "\uff5e", "\u{1f600}"]);
});

const sqlite = process.getBuiltinModule?.("node:sqlite");

suite("fenced on SQLite", { skip: !sqlite && "this version of Node has no node:sqlite" }, () => {
  const open = () => {
    const database = new sqlite.DatabaseSync(":memory:");
    database.exec(`${fenceSchema}; CREATE TABLE account (balance bigint); INSERT INTO account VALUES (100)`);
    return database;
  };
  const balance = (database) => database.prepare("SELECT balance FROM account").get().balance;

  test("a late owner is refused, and a failure rolls back", () => {
    const database = open();
    const add = (shown, amount) => fencedSync(database, shown, () => database.prepare("UPDATE account SET balance = balance + ?").run(amount));
    add(token(18), 1);
    assert.throws(() => add([token(17)], 10), { name: "FenceError", code: "stale" });
    assert.throws(() => fencedSync(database, token(19), () => (database.exec("DELETE FROM account"), assert.fail("no money"))), { message: "no money" });
    assert.throws(() => fencedSync(database, token(19), async () => {}), { code: "invalid", message: /promise/ });
    add(token(18), 1);
    assert.equal(balance(database), 102);
  });

  test("also through a function that runs a statement", async () => {
    const database = open();
    const run = async (statement, values) => database.prepare(statement).run(...values).changes;
    const set = (version, amount) =>
      fenced(run, token(version), () => run(`UPDATE account SET balance = ${amount}`, []), { database: "sqlite" });
    await set(18, 1);
    await assert.rejects(set(17, 2), { code: "stale" });
    assert.equal(balance(database), 1);
  });
});
