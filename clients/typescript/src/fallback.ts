// Limits the renewals that fall back to HTTP while a client has lost its stream. After a restart, all locks renew together, and a
// thousand TLS handshakes would occupy the event loop until the locks expire.
import { settled } from "./abort.js";
import { answerTimeout, type Call } from "./call.js";
import { sleep } from "./clock.js";
import { Failure } from "./failure.js";

/** How many renewals may be in flight over HTTP before the others wait for a stream. */
const maxRenewals = 16;

/** The pause between handshakes while renewals wait, in ms. */
const handshakePause = 500;

/**
 * A handshake counts as ignored after this many checks, `checkInterval` ms apart, while HTTP works. Unlike a
 * single timeout, the checks cannot run out before a busy event loop has given the handshake its turns.
 */
const maxChecks = 10;
const checkInterval = 50;

/** How many HTTP renewals must fail in a row to restore the limit. Occasional failures would otherwise make it permanent. */
const outageFailures = 8;

/** Returns for how many ms a renewal may wait for a stream. It needs the other half of its timeout for the request. */
function maxWait(call: Call): number {
  return (call.answerTimeout ?? answerTimeout) / 2;
}

/** Whether a renewal can wait until an ignored handshake lifts the limit. If not, its TTL is too short for the limit to apply. */
export function canAwaitStream(call: Call): boolean {
  return maxWait(call) >= maxChecks * checkInterval;
}

/** The HTTP renewals to one server. The limit does not apply while that server serves them but rejects or ignores handshakes. */
export class RenewalFallback {
  readonly #openStream: () => Promise<boolean>;
  #inFlight = 0;
  #waiting = 0;
  #failures = 0; // since the last HTTP renewal that succeeded
  #streamsOpened = 0;
  #httpWorks = false; // an HTTP renewal has succeeded since the last stream or outage
  #httpOnly = false; // a handshake has failed or was ignored although HTTP worked
  #reopening: Promise<void> | undefined;

  /** `openStream` makes one attempt, and returns whether a stream is open. It must not reject. */
  constructor(openStream: () => Promise<boolean>) {
    this.#openStream = openStream;
  }

  /** Whether another renewal may use HTTP. */
  get hasRoom(): boolean {
    return this.#inFlight < maxRenewals || this.#httpOnly;
  }

  /** Runs `request`, which sends a renewal over HTTP. */
  async send<T>(request: () => Promise<T | Failure>): Promise<T | Failure> {
    const streamsBefore = this.#streamsOpened;
    this.#inFlight++;
    const result = await request().finally(() => this.#inFlight--);
    if (this.#streamsOpened !== streamsBefore) return result; // see noteStream
    if (result instanceof Failure) {
      this.#failures++;
      if (this.#failures >= outageFailures) [this.#httpWorks, this.#httpOnly] = [false, false];
    } else {
      this.#failures = 0;
      this.#httpWorks = true;
    }
    return result;
  }

  /** Waits until a stream is open or only HTTP works, but at most for half of the call's timeout. It rejects if the call is aborted. */
  async awaitStream(call: Call): Promise<void> {
    this.#waiting++;
    this.#reopening ??= this.#reopen().finally(() => (this.#reopening = undefined));
    await settled(this.#reopening, call.signal, maxWait(call)).finally(() => this.#waiting--);
    call.signal?.throwIfAborted();
  }

  /** Forgets what was known about HTTP, because it will be out of date when the new stream ends. */
  noteStream(): void {
    this.#streamsOpened++;
    [this.#httpWorks, this.#httpOnly] = [false, false];
  }

  async #reopen(): Promise<void> {
    while (this.#waiting > 0) {
      const httpWorked = this.#httpWorks;
      const outcome = await this.#tryHandshake();
      if (outcome === "opened") return;
      this.#httpOnly = this.#httpWorks && (httpWorked || outcome === "ignored");
      if (this.#httpOnly) return;
      await sleep(handshakePause, undefined, { unref: true });
    }
  }

  /** Starts a handshake, and returns its outcome. An ignored handshake keeps running, but would take too long to fail. */
  async #tryHandshake(): Promise<"opened" | "failed" | "ignored"> {
    const handshake = this.#openStream();
    let checks = 0;
    while (checks < maxChecks) {
      const nextCheck = sleep(checkInterval, undefined, { unref: true }).then(() => undefined);
      const opened = await Promise.race([handshake, nextCheck]);
      if (opened !== undefined) return opened ? "opened" : "failed";
      if (this.#httpWorks) checks++;
    }
    return "ignored";
  }
}
