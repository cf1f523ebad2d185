import { builtin } from "./builtin.js";

// A stream with calls in flight is pinged after pingAfter ms without data. Calls that outlast a pong
// are usually waiting in a queue, so later pings follow after pingAgainAfter ms.
const pingAfter = 500;
const pingAgainAfter = 1_000;

// The bounds of the pong timeout, and the round trip that restores its minimum, in ms.
const minPongTimeout = 500;
const maxPongTimeout = 4_000;
const promptRoundTrip = minPongTimeout / 2;

/**
 * The time for a pong, which all streams of a client share. It doubles after each silence, so that a
 * slow link causes no endless races. That includes a silence whose race is won: if the pong was only
 * stuck behind thousands of calls, resending them delays the next pong just as much.
 */
export class PongTimeout {
  ms = minPongTimeout;

  noteSilence(): void {
    this.ms = Math.min(2 * this.ms, maxPongTimeout);
  }

  /** Records that a response or a pong has taken `ms`. */
  noteRoundTrip(ms: number): void {
    if (ms < promptRoundTrip) this.ms = minPongTimeout;
  }
}

/** What a {@link SilenceDetector} needs from its stream. */
export interface Watched {
  hasCalls(): boolean;
  ping(): void;
  /** Is called once per silence, when a ping has had no pong in time. */
  onSilence(): void;
}

/** Detects that a stream with calls in flight has gone silent. Its timer does not keep Node running. */
export class SilenceDetector {
  readonly #stream: Watched;
  readonly #pongTimeout: PongTimeout;
  #state: "listening" | "pinged" | "silent" = "listening";
  #since = 0; // when the wait for data or for the pong began, by performance.now()
  #pingAfter = pingAfter;
  #pongsDue = 0;
  #lastPing = 0; // by performance.now()
  #scheduled = false;

  constructor(stream: Watched, pongTimeout: PongTimeout) {
    this.#stream = stream;
    this.#pongTimeout = pongTimeout;
  }

  /** A pong is overdue, and nothing has arrived since its ping. */
  get silent(): boolean {
    return this.#state === "silent";
  }

  /** Records a call that is sent at `time`. `first` means that no other call is in flight. */
  noteCall(time: number, first: boolean): void {
    if (first && this.#state === "listening") this.#since = time;
    this.#pingAfter = pingAfter;
    this.#schedule(pingAfter);
  }

  /** Records that data of any kind has arrived at `time`. */
  noteData(time: number): void {
    this.#state = "listening";
    this.#since = time;
    if (this.#stream.hasCalls()) this.#schedule(pingAfter);
  }

  /** Records a pong. Pongs arrive in order, so only the last one that is due belongs to the last ping. */
  notePong(): void {
    if (this.#pongsDue === 0) return;
    this.#pongsDue--;
    this.#pingAfter = pingAgainAfter;
    if (this.#pongsDue === 0) this.#pongTimeout.noteRoundTrip(performance.now() - this.#lastPing);
  }

  /** Sends a ping. All pings must use this method, so that they can be matched with their pongs. */
  ping(): void {
    this.#pongsDue++;
    this.#lastPing = performance.now();
    this.#stream.ping();
  }

  #schedule(ms: number): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    const checkAfterReading = () => {
      // After the event loop was blocked, timers run before sockets are read, and immediates run afterwards.
      const time = performance.now();
      builtin("timers")!.setImmediate(() => this.#check(time));
    };
    const timer: unknown = setTimeout(checkAfterReading, Math.min(ms, pingAfter));
    (timer as { unref?: () => void }).unref?.();
  }

  /** Pings or reports a silence if that was due at `time`. All data that arrived before `time` has been read. */
  #check(time: number): void {
    this.#scheduled = false;
    if (this.#state === "silent" || !this.#stream.hasCalls()) return;
    const timeout = this.#state === "pinged" ? this.#pongTimeout.ms : this.#pingAfter;
    const left = this.#since + timeout - time;
    if (left > 0) return this.#schedule(left);
    if (this.#state === "pinged") {
      this.#state = "silent";
      this.#pongTimeout.noteSilence();
      return this.#stream.onSilence();
    }
    this.ping();
    this.#state = "pinged";
    this.#since = this.#lastPing;
    this.#schedule(this.#pongTimeout.ms);
  }
}
