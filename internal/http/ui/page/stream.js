// Follows GET /events. EventSource would do, but cannot send a token.

import { send } from "./ask.js";

const SILENCE = 40_000; // ms without data before the connection counts as lost; the server writes at least every 15 s
const FIRST = 400; // ms before the first attempt to reconnect, doubled each time
const LAST = 8_000;

/**
 * Follows events, and reconnects for as long as the page is open.
 * - on.events gets the events, several at a time
 * - on.live is called when connected, with true if the events continue after those of the last connection
 * - on.lost is called with the error after the end of a connection
 * - on.forbidden is called before that if the token may not follow events
 */
export function follow(on) {
  let lastID = "";
  let wait = FIRST;
  let cut = () => {};

  async function once() {
    const control = new AbortController();
    let watch = setTimeout(() => control.abort(), SILENCE);
    cut = () => control.abort();
    try {
      const response = await send("events", { signal: control.signal, headers: lastID ? { "Last-Event-ID": lastID } : {} });
      if (!response.ok) {
        const { message } = await response.json().catch(() => ({}));
        if (response.status === 403) on.forbidden();
        throw new Error(message ?? `the server responded with status ${response.status}`);
      }
      on.live(lastID !== "");
      const read = parser();
      for await (const chunk of pieces(response.body.pipeThrough(new TextDecoderStream()).getReader())) {
        clearTimeout(watch);
        watch = setTimeout(() => control.abort(), SILENCE);
        wait = FIRST;
        const events = read(chunk);
        if (events.length === 0) continue;
        lastID = events.at(-1).id;
        on.events(events);
      }
      throw new Error("the server closed the connection");
    } finally {
      clearTimeout(watch);
      control.abort(); // also after an error that left the connection open
    }
  }

  async function forever() {
    for (;;) {
      try {
        await once();
      } catch (error) {
        on.lost(error);
      }
      await pause(wait * (0.8 + 0.4 * Math.random()));
      wait = Math.min(2 * wait, LAST);
    }
  }

  let wake = () => {};
  const pause = (ms) => new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    wake = () => (clearTimeout(timer), resolve());
  });
  addEventListener("online", () => wake());
  addEventListener("offline", () => cut());
  // A browser keeps pages that the user has left, with their connections, to show them again soon. It opens only six to a server.
  addEventListener("pagehide", () => cut());
  addEventListener("pageshow", () => wake());
  forever();
}

async function* pieces(reader) {
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    yield value;
  }
}

/** Returns a function that takes the next piece of a stream, and returns the events that are complete. */
export function parser() {
  let rest = "";
  return (piece) => {
    const events = [];
    const blocks = (rest + piece).split("\n\n");
    rest = blocks.pop();
    for (const block of blocks) {
      const event = {};
      let data;
      for (const line of block.split("\n")) {
        if (line.startsWith("id: ")) event.id = line.slice(4);
        else if (line.startsWith("event: ")) event.type = line.slice(7);
        else if (line.startsWith("data: ")) data = line.slice(6);
      }
      if (event.type && data) events.push(Object.assign(JSON.parse(data), event));
    }
    return events;
  };
}
