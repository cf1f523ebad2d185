// A client process of the faults test that uses the TypeScript client in Node. Its owners hold keys over the stream, and give up after a
// random time. The history goes to stdout, for package lincheck. HOLDFAST_PROOF_CLIENT has the work that the Go client processes have;
// the argument is the directory of the compiled client.
import { writeSync } from "node:fs";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const load = createRequire(`${process.argv[2]}/`);
const { Holdfast } = load("./index.js");
const uids = load("./uid.js");
const work = JSON.parse(process.env.HOLDFAST_PROOF_CLIENT);

const owners = 8;
const keysLast = 2_000_000_000n; // ns, as keyRotation of package lincheck

// An unlock is tried for 5 s. If it ends sooner, a server has answered it.
const answered = 2_000;

const now = () => Number(process.hrtime.bigint());
const between = (low, high) => low + Math.random() * (high - low);
const choice = (...values) => values[Math.floor(Math.random() * values.length)];

let written = 0; // calls

/** Writes a call, or its answer if the call was written before. */
function write(op) {
  op.id ??= written++;
  writeSync(1, `${JSON.stringify(op)}\n`);
}

let stopping = false;
process.on("SIGTERM", () => (stopping = true));

/** One hold, and what its program was told of it. */
async function session(locks, name, number) {
  const uid = `${name}.${work.Generation}.${number}`;
  const period = process.hrtime.bigint() / keysLast;
  const asks = [{ key: `${work.Name}-given-up/${period}/${Math.floor(Math.random() * 3)}`, mode: choice("exclusive", "exclusive", "shared") }];
  const wait = Math.ceil(between(10, 2_000));
  const exp = choice(300, 300, 60_000); // some end during a fault, and others show what is left behind
  const op = (kind, fields) => ({ client: name, kind, uid, outcome: "open", ...(kind !== "unlock" && { asks }), ...fields });
  const call = op("lock", { call: now(), wait });
  write(call);
  // The history has the owner of each request, also of one that fails. The client makes it before it first waits.
  const { newUID } = uids;
  uids.newUID = () => uid;
  const acquiring = locks.hold(asks, { exp, wait, signal: AbortSignal.timeout(Math.ceil(between(0, 3_000))) });
  uids.newUID = newUID;
  const hold = await acquiring.catch(() => undefined);
  let [first, last] = [0, 0]; // when the program was told that it has the hold
  const end = performance.now() + between(0, 300) + choice(0, 1_500);
  while (hold) {
    const at = now(); // before the look, since the process may be paused after it
    if (!hold.held()) break;
    first ||= at;
    last = at;
    if (performance.now() > end) break;
    await sleep(5);
  }
  if (first === 0) {
    await hold?.unlock().catch(() => {});
    write({ ...call, return: now(), gave_up: true });
    return;
  }
  const held = { held: hold.tokens, outcome: "done" };
  write({ ...call, ...held, return: first });
  write(op("holding", { call: first, ...held, return: last }));
  const unlocking = hold.unlock({ signal: AbortSignal.timeout(5_000) }).then(
    () => true,
    () => false,
  );
  const done = await Promise.race([unlocking, sleep(answered, false)]);
  write({ ...op("unlock", { call: last + 1, tokens: hold.tokens }), ...(done && held), return: now() });
}

const locks = new Holdfast(work.Servers, { token: work.Token || undefined });
await Promise.all(
  Array.from({ length: owners }, async (_, owner) => {
    for (let number = 1; !stopping; number++) {
      await session(locks, `${work.Name}-node-${owner}`, number);
      await sleep(between(0, 100));
    }
  }),
);
process.exit();
