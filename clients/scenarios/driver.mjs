// Drives the TypeScript client, over the stream or, with the argument "http", over HTTP: see run.py. It needs
// clients/typescript/dist.
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { setImmediate, setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { inspect } from "node:util";
import { fenced, Holdfast, HoldfastError } from "../typescript/dist/node.js";
import { startSchedule } from "./schedule.mjs";
import { roundTrip } from "./text.mjs";

// Node uses the stream, unless the program sends the requests itself.
const transport = process.argv[2] === "http" ? { fetch } : {};
let holdfast = Holdfast.fromEnv(transport);
const works = new Map(); // by the name of the owner
const say = (name, word) => console.log(name, word);

const optionsIn = (words) => Object.fromEntries(words.map((word) => word.split("=")));

/** Returns the request for a key with the arguments mode=, limit= and weight=. */
function keysOf(key, words) {
  const { mode, limit, weight } = optionsIn(words);
  return [{ key, mode, limit: limit && Number(limit), weight: weight && Number(weight) }];
}

/** Notes what an owner does, and returns it with the options of its request. */
function begin(name, words) {
  const work = { stop: new AbortController() };
  works.set(name, work);
  const { exp = "10000", wait, within, timelimit } = optionsIn(words);
  const options = {
    exp: Number(exp),
    ...(wait && { wait: Number(wait) }),
    ...(timelimit && { timeLimit: Number(timelimit) }),
    ...(within && { within: [works.get(within).hold.uid] }),
    signal: work.stop.signal,
  };
  return { work, options };
}

/** Replaces the client for later commands. */
function connect(server, patience) {
  process.env.HOLDFAST_SERVER = server;
  holdfast = Holdfast.fromEnv({ ...transport, patience });
}

/** Reports an error's message, what `console.error` would print, and the error code, or "gave-up" if it has none. */
function sayFailed(name, error) {
  say(`${name}/error`, encodeURIComponent(String(error).toWellFormed()));
  say(`${name}/details`, encodeURIComponent(inspect(error, { depth: 5 })));
  say(name, error instanceof HoldfastError ? error.code : "gave-up");
}

/** Reports the lock tokens with which an owner's work starts, and later its interruption. */
function watchWork(name, tokens, signal) {
  say(`${name}/tokens`, tokens.map(({ key, version }) => `${key}@${version}`).join());
  signal.addEventListener("abort", () => say(`${name}/work`, "interrupted"));
}

async function hold(name, key, words) {
  const { work, options } = begin(name, words);
  const { slots } = optionsIn(words);
  try {
    work.hold = slots ? (await holdfast.slot(key, Number(slots), options)).hold : await holdfast.hold(keysOf(key, words), options);
  } catch (error) {
    sayFailed(name, error);
    return;
  }
  watchWork(name, work.hold.tokens, work.hold.signal);
  work.hold.signal.addEventListener("abort", () => {
    if (work.hold.over?.code === "lost") say(name, "lost");
  });
  say(name, "held"); // from now on, the process may be paused
}

async function lead(name, key, words) {
  const { signal, ...options } = begin(name, words).options;
  const work = (term, token) => {
    watchWork(name, [token], term);
    say(name, "held");
    return new Promise((resolve) => term.addEventListener("abort", resolve));
  };
  try {
    await holdfast.election(key, options).lead(work, { signal });
  } catch (error) {
    sayFailed(name, error);
  }
}

async function unlock(name, held) {
  await held.unlock().catch((error) => console.error(error));
  say(name, held.over.code);
}

/** Runs the command `lock` or `upgrade` inside the work of a hold. */
async function requestInside(name, verb, key, words, { signal }) {
  try {
    if (verb === "lock") {
      await holdfast.lock(keysOf(key, words), { wait: 600_000, signal });
    } else {
      const options = { uid: `inside-${name}`, signal };
      const reader = await holdfast.hold(key, { ...options, mode: "shared" });
      await holdfast.withLock(key, options, () => {}).finally(() => reader.unlock());
    }
    say(name, "granted");
  } catch (error) {
    sayFailed(name, error);
  }
}

async function once(name, key, done, words) {
  const { work, options } = begin(name, words);
  const job = (signal, tokens) =>
    new Promise((resolve, reject) => {
      work.finish = () => resolve("did");
      work.finishLate = () => {
        resolve("did");
        work.stop.abort(); // before the client sees the result
      };
      work.fail = () => reject(new Error("failed"));
      watchWork(name, tokens, signal);
      if (!optionsIn(words).hangs) signal.addEventListener("abort", () => reject(signal.reason));
      say(name, "works");
    });
  try {
    say(name, (await holdfast.once(key, { done: Number(done), ...options }, job)) ?? "done");
  } catch (error) {
    if (error.message === "failed") say(name, "failed");
    else sayFailed(name, error);
  }
}

async function block(name, count, ms, gap) {
  await setImmediate(); // otherwise the second step follows the first before any timer has run
  for (let i = 0; i < count; i++) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    await (gap > 0 ? setTimeout(gap) : setImmediate());
  }
  say(name, "blocked");
}

/** Advances the wall clock, but neither the monotonic clock nor any timer. */
function suspend(ms) {
  const { now } = Date;
  Date.now = () => now() + ms;
}

async function sendText(name, text, note) {
  try {
    await roundTrip(holdfast, decodeURIComponent(text), decodeURIComponent(note));
    say(name, "intact");
  } catch (error) {
    console.error(text, error);
    say(name, "changed");
  }
}

/** Opens the database of the seats, and returns a function that runs a statement. */
function openSeats() {
  const args = [fileURLToPath(new URL("sqlite.py", import.meta.url)), process.env.SEATS];
  const { stdin, stdout } = spawn("python3", args, { stdio: ["pipe", "pipe", "inherit"] });
  const answers = createInterface({ input: stdout })[Symbol.asyncIterator]();
  return async (...statement) => {
    stdin.write(`${JSON.stringify(statement)}\n`);
    const { error, ...answer } = JSON.parse((await answers.next()).value);
    if (error) throw new Error(error);
    return answer;
  };
}

async function book(name, { tokens }) {
  const run = openSeats();
  const sell = async () => {
    const { rows } = await run("SELECT who FROM seat WHERE id = 1", []);
    if (rows[0][0] !== "") return "taken";
    await run("UPDATE seat SET who = ? WHERE id = 1", [name]);
    return "booked";
  };
  const changes = async (statement, values) => (await run(statement, values)).changes;
  say(name, await fenced(changes, tokens, sell, { database: "sqlite" }).catch((error) => error.code ?? error.message));
}

for await (const line of createInterface({ input: process.stdin })) {
  const [name, verb, key, ...words] = line.split(" ");
  const work = works.get(name);
  if (verb === "connect") connect(key, Number(words[0]));
  if (verb === "lead") void lead(name, key, words);
  if (verb === "hold") void hold(name, key, words);
  if (verb === "once") void once(name, key, words[0], words.slice(1));
  if (verb === "schedule") works.set(name, startSchedule(holdfast, name, key, words[0], optionsIn(words.slice(1))));
  if (verb === "lock" || verb === "upgrade") void requestInside(name, verb, key, words, work.hold);
  if (verb === "block") void block(name, ...[key, ...words].map(Number));
  if (verb === "suspend") suspend(Number(key));
  if (verb === "finish") work.finish();
  if (verb === "finish-late") work.finishLate();
  if (verb === "text") void sendText(name, key, words[0]);
  if (verb === "fail") work.fail();
  if (verb === "give-up") work.stop.abort();
  if (verb === "check") say(name, work.hold.held() ? "holds" : "lost");
  if (verb === "book") void book(name, work.hold);
  if (verb === "unlock") void unlock(name, work.hold);
}
