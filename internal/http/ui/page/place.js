// The user's place in a view: the page of results and the scroll position. It is stored in the
// browser's history entry, so that Back and a reload return to it, while a shared link does not.

/** @typedef {{ pages?: string[], rows?: number, scroll?: number }} Place */

const SETTLE = 250; // ms without scrolling before the position is stored; browsers limit how often a page may do that

/** @type {number | undefined} */
let target; // the scroll position to restore, while the view is still too short for it
let settling = 0;
let shown; // the URL of the view on the screen; the browser changes its entry before it reports that

/** @type {() => Place} */
export const read = () => history.state ?? {};

/** @type {(fields: Place) => void} */
export const store = (fields) => history.replaceState({ ...read(), ...fields }, "");

/**
 * Scrolls to the stored position as soon as the view has loaded that far.
 * @param {number} [fallback] the position for a new history entry; without it, the page stays where it is
 */
export function restoreScroll(fallback) {
  shown = location.href;
  target = read().scroll ?? fallback;
  approach();
}

function approach() {
  if (target === undefined) return;
  scrollTo(0, target);
  if (Math.abs(scrollY - target) < 1) target = undefined;
}

function storeScroll() {
  if (target === undefined && shown === location.href && scrollY !== read().scroll) store({ scroll: scrollY });
}

export function start() {
  history.scrollRestoration = "manual"; // the browser would restore it before the data has arrived
  new ResizeObserver(approach).observe(document.body);
  for (const type of ["wheel", "pointerdown", "keydown"]) addEventListener(type, () => (target = undefined), { passive: true });
  addEventListener("scroll", () => {
    clearTimeout(settling);
    settling = setTimeout(storeScroll, SETTLE);
  });
  addEventListener("click", storeScroll, { capture: true }); // a link is about to leave this entry
}
