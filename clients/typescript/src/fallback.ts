// Limits the renewals that fall back to HTTP while a client has lost its stream. After a restart, all locks renew together, and a
// thousand TLS handshakes would occupy the event loop until the locks expire.
import { settled } from "./abort.js";
import { answerTimeout, type Call } from "./call.js";
import { elapsed, now, sleep, type Instant } from "./clock.js";
import { Failure } from "./failure.js";

/** How many renewals may be in flight over HTTP before the others wait for a stream. */
const maxRenewals = 16;

/** The pause between handshakes while renewals wait, in ms. */
const handshakePause = 500;

/** How many HTTP renewals must fail in a row to restore the limit. Occasional failures would otherwise make it permanent. */
const outageFailures = 8;

/** The HTTP renewals to one server. The limit does not apply while that server serves them but rejects or ignores handshakes. */
export class RenewalFallback {
  readonly #openStream: () => Promise<boolean>;
  #inFlight = 0;
  #waiting = 0;
  #failures = 0; // since the last HTTP renewal that succeeded
  #httpWorksSince: Instant | undefined; // the first success since the last stream or outage
  #httpOnly = false; // a handshake has failed although HTTP worked
  #reopening: Promise<void> | undefined;

  /** `openStream` makes one attempt, and returns whether a stream is open. It must not reject. */
  constructor(openStream: () => Promise<boolean>) {
    this.#openStream = openStream;
  }

  /** Whether another renewal may use HTTP. */
  get hasRoom(): boolean {
    // A handshake that gets no response takes too long to fail.
    const streamIsOverdue = this.#httpWorksSince !== undefined && elapsed(this.#httpWorksSince) > handshakePause;
    return this.#inFlight < maxRenewals || this.#httpOnly || streamIsOverdue;
  }

  /** Runs `request`, which sends a renewal over HTTP. */
  async send<T>(request: () => Promise<T | Failure>): Promise<T | Failure> {
    this.#inFlight++;
    const result = await request().finally(() => this.#inFlight--);
    if (result instanceof Failure) {
      this.#failures++;
      if (this.#failures >= outageFailures) [this.#httpWorksSince, this.#httpOnly] = [undefined, false];
    } else {
      this.#failures = 0;
      this.#httpWorksSince ??= now();
    }
    return result;
  }

  /** Waits until a stream is open or only HTTP works, but at most for half of the call's timeout. It rejects if the call is aborted. */
  async awaitStream(call: Call): Promise<void> {
    this.#waiting++;
    this.#reopening ??= this.#reopen().finally(() => (this.#reopening = undefined));
    await settled(this.#reopening, call.signal, (call.answerTimeout ?? answerTimeout) / 2).finally(() => this.#waiting--);
    call.signal?.throwIfAborted();
  }

  /** Forgets what was known about HTTP, because it will be out of date when the new stream ends. */
  noteStream(): void {
    [this.#httpWorksSince, this.#httpOnly] = [undefined, false];
  }

  async #reopen(): Promise<void> {
    while (this.#waiting > 0) {
      const httpWorked = this.#httpWorksSince !== undefined;
      if (await this.#openStream()) return;
      this.#httpOnly = httpWorked && this.#httpWorksSince !== undefined;
      if (this.#httpOnly) return;
      await sleep(handshakePause, undefined, { unref: true });
    }
  }
}
