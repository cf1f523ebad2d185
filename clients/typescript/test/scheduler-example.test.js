// Runs the node-cron example of docs/jobs-in-applications.md on two replicas.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream";
import { suite, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Holdfast } from "holdfast-client";
import { directory, scheduler } from "./book.js";
import { until, untilWaiting } from "./server.js";

/** A server with the disk store, and replicas of the example that share one log. */
class Deployment {
  #cwd = mkdtempSync(join(tmpdir(), "holdfast-"));
  #log = join(this.#cwd, "log");
  #processes = [];
  #server;
  #port;

  /** The server gets a new port at each start, so clients reach it through this relay. */
  #relay = createServer((client) => pipeline(client, connect(this.#port, "127.0.0.1"), client, () => {}));

  async start(t) {
    t.after(async () => {
      this.#relay.close();
      await Promise.all(this.#processes.map((child) => child.stop("SIGKILL")));
      rmSync(this.#cwd, { recursive: true });
    });
    await this.restartServer();
    await once(this.#relay.listen(0, "127.0.0.1"), "listening");
    this.url = `http://127.0.0.1:${this.#relay.address().port}`;
    this.holdfast = new Holdfast(this.url);
    return this;
  }

  /** Starts a process. The result's `stop` method sends a signal and returns the exit status. */
  #spawn(command, args, options) {
    const child = spawn(command, args, options);
    const exited = once(child, "exit");
    const stop = async (signal) => {
      child.kill(signal);
      return (await exited)[0];
    };
    this.#processes.push({ stop });
    return { stderr: child.stderr, stop };
  }

  async restartServer() {
    await this.#server?.stop("SIGKILL");
    const args = ["serve", "-p", "0", "--data-dir", "data", "--expect-jobs", "report/=3s"];
    this.#server = this.#spawn(process.env.HOLDFAST_TEST_SERVER, args, { cwd: this.#cwd, env: {}, stdio: ["ignore", "ignore", "pipe"] });
    for await (const line of createInterface({ input: this.#server.stderr })) {
      const { url } = JSON.parse(line);
      if (!url) continue;
      this.#port = new URL(url).port;
      break;
    }
    this.#server.stderr.resume();
  }

  /** Runs the example every second instead of every hour. A run takes `work` ms, and has `grace` ms to finish at shutdown. */
  startReplica({ work, grace }) {
    let code = readFileSync(join(directory, `${scheduler.name}.js`), "utf8");
    for (const [shown, used] of [
      ['"0 * * * *"', '"* * * * * *"'],
      ["sleep(2000,", `sleep(${work},`],
      ["stop.abort(), 5000", `stop.abort(), ${grace}`],
    ]) {
      assert.ok(code.includes(shown), `the example lacks ${shown}`);
      code = code.replace(shown, used);
    }
    const log = openSync(this.#log, "a");
    const options = { cwd: directory, env: { HOLDFAST_SERVER: this.url }, stdio: ["ignore", log, "ignore"] };
    const replica = this.#spawn(process.execPath, ["--input-type=module", "--eval", code], options);
    closeSync(log);
    return replica;
  }

  lines() {
    return readFileSync(this.#log, "utf8").match(/^(started|finished) .*/gm) ?? [];
  }

  /** Returns the scheduled time of each run that has started. */
  times() {
    return this.lines().flatMap((line) => line.match(/^started (.*)/)?.[1] ?? []);
  }

  async untilNextStart() {
    const before = this.times().length;
    await until(() => this.times().length > before);
  }

  untilOneWaits() {
    return untilWaiting(this.holdfast, "report/running", 1);
  }
}

suite("the node-cron example", { timeout: 240_000 }, () => {
  test("runs each time once through restarts of a replica and of the server", async (t) => {
    const deployment = await new Deployment().start(t);
    const timing = { work: 400, grace: 60_000 };
    const first = deployment.startReplica(timing);
    await deployment.untilNextStart();
    const second = deployment.startReplica(timing);
    await deployment.untilOneWaits();
    assert.equal(await first.stop("SIGTERM"), 0);
    const restarted = deployment.startReplica(timing);
    await deployment.untilOneWaits();
    await deployment.restartServer();
    await deployment.untilNextStart();
    await deployment.untilOneWaits();
    assert.equal(await restarted.stop("SIGTERM"), 0);
    await deployment.untilNextStart();
    assert.equal(await second.stop("SIGINT"), 0);

    const expected = [...new Set(deployment.times())].flatMap((time) => [`started ${time}`, `finished ${time}`]);
    assert.deepEqual(deployment.lines(), expected);
    assert.equal(await deployment.holdfast.check("report/running"), false);
    await until(async () => {
      const { jobs } = await (await fetch(`${deployment.url}/jobs`)).json();
      return jobs[0].health === "late";
    });
  });

  test("holds back other runs until a long run is cancelled", async (t) => {
    const deployment = await new Deployment().start(t);
    const timing = { work: 3_600_000, grace: 100 };
    const first = deployment.startReplica(timing);
    await deployment.untilNextStart();
    const second = deployment.startReplica(timing);
    await deployment.untilOneWaits();
    await sleep(2000); // lets further scheduled times pass
    assert.equal((await deployment.holdfast.get("report/running")).waiters.length, 1);
    assert.equal(deployment.times().length, 1);

    assert.equal(await first.stop("SIGINT"), 0);
    await until(() => deployment.times().length === 2);
    assert.equal(await second.stop("SIGTERM"), 0);
    const keys = deployment.times().flatMap((time) => [`report/${time}`, `report/${time}/done`]);
    for (const key of ["report/running", ...keys]) assert.equal(await deployment.holdfast.check(key), false, `${key} is locked`);
  });
});
