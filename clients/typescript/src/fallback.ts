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

/** The HTTP renewals to one server. The limit does not apply while that server serves them but rejects streams, as a full one does. */
export class RenewalFallback {
  readonly #openStream: () => Promise<boolean>;
  #inFlight = 0;
  #waiting = 0;
  #httpWorks = false; // the last HTTP renewal has succeeded
  #httpOnly = false; // a handshake has failed although HTTP worked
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
    this.#inFlight++;
    const result = await request().finally(() => this.#inFlight--);
    this.#httpWorks = !(result instanceof Failure);
    this.#httpOnly &&= this.#httpWorks;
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
    this.#httpWorks = this.#httpOnly = false;
  }

  async #reopen(): Promise<void> {
    while (this.#waiting > 0) {
      const httpWorked = this.#httpWorks;
      if (await this.#openStream()) return;
      this.#httpOnly = httpWorked && this.#httpWorks;
      if (this.#httpOnly) return;
      await sleep(handshakePause, undefined, { unref: true });
    }
  }
}
