// The notice that says how old a table's data is while the UI spares a slow server.

import { say } from "./dom.js";
import { duration } from "./format.js";

const LONG_PAUSE = 10_000; // ms until the next refresh, above which the notice appears

/** AgeNotice shows the age of a table's data from the start of a long pause until the next refresh. */
export class AgeNotice {
  #element;
  /** @type {number | undefined} */
  #loadedAt;
  #isPauseLong = false;

  /** @param {HTMLElement} element */
  constructor(element) {
    this.#element = element;
    setInterval(() => this.#draw(), 1_000);
  }

  /** Records that the table has received current data. */
  markLoaded() {
    this.#loadedAt = Date.now();
  }

  /** Records that the table has no data. */
  clear() {
    this.#loadedAt = undefined;
    this.#draw();
  }

  /**
   * Records the pause that follows a refresh.
   * @param {number} pause in ms
   */
  setPause(pause) {
    this.#isPauseLong = pause > LONG_PAUSE;
    this.#draw();
  }

  #draw() {
    const isShown = this.#isPauseLong && this.#loadedAt !== undefined;
    say(this.#element, isShown ? `Updated ${duration(Date.now() - this.#loadedAt)} ago` : "");
  }
}
