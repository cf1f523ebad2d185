// How the client detects a silent stream, and races new connections to replace it.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { afterSilence, Racer } from "../dist/race.js";
import { PongTimeout, SilenceDetector } from "../dist/silence.js";
import { startRelay } from "./relay.js";
import { serve, until } from "./server.js";
import { useVirtualTime } from "./virtual.js";

const skip = !process.getBuiltinModule && "this version of Node has no getBuiltinModule";

suite("a race", () => {
  /** Runs a race in virtual time, and returns when each handshake started and ended. Only handshake `winner` succeeds. */
  async function run(t, { fastest = 10, winner, abortAfter }) {
    const advance = useVirtualTime(t);
    const [racer, ending, began, spans] = [new Racer(), new AbortController(), Date.now(), []];
    const handshake = async (number, signal) => {
      const start = Date.now() - began;
      if (number !== winner) await new Promise((resolve) => signal.addEventListener("abort", resolve));
      spans[number] = `${start}-${Date.now() - began}`;
      return number === winner;
    };
    racer.noteHandshake(fastest);
    if (abortAfter) setTimeout(() => ending.abort(), abortAfter);
    const [won] = await Promise.all([racer.run(afterSilence, handshake, ending.signal), advance(10_000)]);
    return { won, spans, racer, advance };
  }

  test("starts eight paced handshakes, and no race follows for 16 s if all fail", async (t) => {
    const { won, spans, racer, advance } = await run(t, {});
    assert.deepEqual(spans, ["0-2000", "1000-2000", "2000-2500", "2500-3000", "3000-3400", "3400-3800", "3800-4200", "4200-9200"]);
    await advance(15_000);
    assert.deepEqual([won, racer.paused], [false, true]);
    await advance(500);
    assert.equal(racer.paused, false);
  });

  test("allows slow links more time, and cancels the other handshakes when one succeeds", async (t) => {
    const { won, spans, racer } = await run(t, { fastest: 1_100, winner: 3 });
    assert.deepEqual([won, racer.paused, spans], [true, false, ["0-2200", "1000-2500", "2000-2500", "2500-2500"]]);
  });

  test("ends at a false alarm", async (t) => {
    const { won, spans, racer } = await run(t, { abortAfter: 1_500 });
    assert.deepEqual([won, racer.paused, spans], [false, false, ["0-1500", "1000-1500"]]);
  });
});

suite("the detection of silence", { skip }, () => {
  /** Starts a call on a link in virtual time. Each pong takes `link.roundTrip` ms. */
  function startCall(t, roundTrip) {
    const link = { roundTrip, advance: useVirtualTime(t), timeout: new PongTimeout(), pings: 0, silences: 0 };
    const pong = () => {
      link.detector.noteData(performance.now());
      link.detector.notePong();
    };
    const ping = () => {
      link.pings++;
      setTimeout(pong, link.roundTrip);
    };
    link.detector = new SilenceDetector({ hasCalls: () => true, ping, onSilence: () => link.silences++ }, link.timeout);
    link.detector.noteCall(performance.now(), true);
    return link;
  }

  test("takes one ping and one second", async (t) => {
    const link = startCall(t, 60_000);
    await link.advance(950);
    assert.deepEqual([link.pings, link.silences], [1, 0]);
    await link.advance(150);
    assert.deepEqual([link.pings, link.silences], [1, 1]);
  });

  test("adapts to a slow link within bounds, and recovers", async (t) => {
    const link = startCall(t, 1_200);
    await link.advance(30_000);
    assert.equal(link.silences, 2);
    link.roundTrip = 7_000;
    await link.advance(30_000);
    assert.equal(link.timeout.ms, 4_000);
    link.roundTrip = 50;
    await link.advance(10_000);
    assert.equal(link.timeout.ms, 500);
  });

  test("first reads the data that arrived while the event loop was blocked", async (t) => {
    const link = startCall(t, 60_000);
    await link.advance(600);
    t.mock.timers.tick(3_000);
    link.detector.noteData(performance.now());
    await link.advance(100);
    assert.deepEqual([link.pings, link.silences], [1, 0]);
  });
});

suite("a client with a silent stream", { timeout: 120_000, concurrency: true, skip }, () => {
  /** Connects a client that does not retry to one of `count` relays, and stalls its stream. */
  async function stalled(t, count, prepare = (holdfast) => holdfast.check("x")) {
    const { url } = await serve(t);
    const relays = await Promise.all(Array.from({ length: count }, () => startRelay(t, url)));
    const holdfast = new Holdfast(relays.map((relay) => relay.url), { patience: 0 });
    const prepared = await prepare(holdfast);
    const streams = () => relays.flatMap((relay) => relay.streams());
    for (const stream of streams()) stream.stall();
    return { holdfast, relays, prepared, streams, stream: streams().find(({ client }) => !client.destroyed) };
  }

  test("resends its calls on the first new connection that works, and resets the old one", async (t) => {
    const { holdfast, relays, stream } = await stalled(t, 1);
    relays[0].next = ["hangs"];
    await Promise.all(["a", "b", "c"].map((key) => holdfast.lock(key, { wait: 60_000 })));
    await until(() => stream.reset);
  });

  test("skips a second failed server of its list, and moves to the winner", async (t) => {
    const { holdfast, relays, streams } = await stalled(t, 3);
    relays[1].fate = "hangs";
    await holdfast.lock("x", { wait: 60_000 });
    await until(() => streams().filter(({ client }) => !client.destroyed).length === 1, 20_000);
  });

  test("keeps the stream and cancels the handshake when data arrives", async (t) => {
    const { holdfast, relays, stream, streams } = await stalled(t, 1);
    relays[0].fate = "hangs";
    const locking = holdfast.lock("x", { wait: 60_000 });
    await until(() => streams().length > 1);
    stream.resume();
    await locking;
    relays[0].fate = "works";
    await until(() => streams().every((other) => other === stream || other.client.destroyed));
    assert.equal(stream.client.destroyed, false);
  });

  test("sends no renewal over HTTP during the race", async (t) => {
    const { relays, prepared: hold, streams } = await stalled(t, 1, (holdfast) => holdfast.hold("x", { exp: 12_000 }));
    const before = streams().length;
    relays[0].fate = "hangs";
    await until(() => streams().length >= before + afterSilence.length || !hold.held());
    const requests = relays[0].connections.filter(({ sent }) => sent[0]?.includes("POST /extend"));
    relays[0].fate = "works";
    await hold.unlock().catch(() => {}); // on a busy machine, the race may be over
    assert.equal(requests.length, 0);
  });
});

suite("a client whose handshake is rejected", { timeout: 120_000, skip }, () => {
  test("finds another node behind its only address", async (t) => {
    const relay = await startRelay(t, (await serve(t)).url);
    relay.next = ["rejects", "rejects", "rejects"];
    await new Holdfast(relay.url, { patience: 0 }).lock("x", { wait: 60_000 });
    assert.equal(relay.next.length, 0);
  });

  test("does not make a call without a wait depend on the race", async (t) => {
    const relay = await startRelay(t, (await serve(t)).url);
    relay.fate = "rejects";
    await assert.rejects(new Holdfast(relay.url, { patience: 0 }).check("x"), { message: "no quorum" });
    assert.ok(relay.streams().length < 9, "the call waited for all handshakes");
  });
});
