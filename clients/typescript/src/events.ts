import { onAbort } from "./abort.js";
import { nextBackoff } from "./backoff.js";
import { sleep } from "./clock.js";
import { untilDown, type Failover } from "./failover.js";
import { parseObject } from "./failure.js";
import { startTimeout, turnsToRead } from "./timeout.js";
import { queryString } from "./url.js";

/** After how many ms without a byte a server counts as unreachable. It sends a heartbeat every 15 s. */
const maxSilence = 45_000;

/** Heartbeats are too rare to show quickly that a server is down, so a quiet server is pinged. */
const downCheck = { every: 4_000, patience: 5_000 };

/** An open stream of events, and the way to leave its server. */
export interface EventStream {
  body: ReadableStream<Uint8Array>;
  failover: Failover;
}

/** Opens a stream of events at the first server that answers. */
export type OpenEvents = (path: string, signal: AbortSignal | undefined) => Promise<EventStream>;

/** What is used of an event. `connected` says that the stream was opened, and that earlier events may be missing. */
export interface ServerEvent {
  type: string;
  key?: string;
}

/** Returns events as they happen. When the connection is lost, it opens another one. */
export async function* events(
  open: OpenEvents,
  query: { prefix: string },
  signal: AbortSignal | undefined,
): AsyncGenerator<ServerEvent, void, undefined> {
  for (let backoff = 0; ; backoff = nextBackoff(backoff)) {
    await sleep((backoff / 2) * (1 + Math.random()), signal);
    signal?.throwIfAborted();
    const stream = await open(`events${queryString(query)}`, signal);
    try {
      yield { type: "connected" };
      for await (const part of parts(stream, signal)) {
        const type = fieldOf(part, "event");
        if (type === undefined) continue; // a comment is a heartbeat
        backoff = 0;
        yield { ...parseObject(fieldOf(part, "data") ?? "{}"), type };
      }
    } finally {
      void stream.body.cancel().catch(() => {}); // if its reader has not done so
    }
  }
}

/** Returns a field of an event. Only a line feed ends it: a regular expression would also stop at U+2028 and U+2029. */
function fieldOf(event: string, name: string): string | undefined {
  const prefix = `${name}: `;
  const line = event.split("\n").find((line) => line.startsWith(prefix));
  return line?.slice(prefix.length);
}

/** Returns the events of a stream, as text, until it ends, breaks or is silent. */
async function* parts({ body, failover }: EventStream, signal: AbortSignal | undefined): AsyncGenerator<string, void, undefined> {
  const reader = body.pipeThrough(new TextDecoderStream() as ReadableWritablePair<string, Uint8Array>).getReader();
  const end = () => void reader.cancel().catch(() => {});
  const unregister = onAbort(signal, end);
  let rest = "";
  try {
    for (;;) {
      const cancelTimeout = startTimeout(maxSilence, end, { turns: turnsToRead });
      const quiet = new AbortController();
      void untilDown(failover, downCheck, quiet.signal).then((down) => down && end());
      const { done, value } = await reader.read().finally(() => {
        cancelTimeout();
        quiet.abort();
      });
      if (done) return;
      const parts = (rest + value).split("\n\n");
      rest = parts.pop()!;
      yield* parts;
    }
  } catch {
    return; // the connection was lost
  } finally {
    unregister();
    end();
  }
}
