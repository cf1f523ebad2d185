// The outcome of a run of a job, as the history and the events report it.

/**
 * failure is an exit status such as "status 3", or the type of an exception. note is the user's
 * part of the note.
 * @typedef {{ outcome?: string, failure?: string, note?: string }} Result
 */

// A client records a failure, a skip or a dismissal at the start of the note. See internal/locks/jobs/convention.go.
const recorded = /^(?:failed with (?<status>status \d+)|failed with error (?<error>[^ :]+)|skipped \(already done\)|failure (?<dismissed>dismissed))(?:: (?<rest>.*))?$/s;

/**
 * Splits the note of a lock that has ended into the recorded outcome and the user's text. The
 * outcome is undefined if the note records none.
 * @param {string} [note]
 * @returns {Result}
 */
export function parseNote(note = "") {
  const groups = recorded.exec(note)?.groups;
  if (!groups) return { note };
  const failure = groups.status ?? groups.error;
  return { outcome: failure ? "failed" : groups.dismissed ?? "skipped", failure, note: groups.rest ?? "" };
}

/**
 * Returns the result of a hold in the history, with the recorded outcome removed from its note.
 * @param {Result & { until?: string }} hold
 * @returns {Result}
 */
export function resultOf({ outcome, failure, note, until }) {
  const parsed = until ? parseNote(note) : { note };
  if (outcome && outcome !== parsed.outcome) return { outcome, failure, note };
  return parsed;
}

/**
 * Reports whether a run needs attention.
 * @param {Result} run
 * @returns {boolean}
 */
export const isFailure = ({ outcome }) => outcome === "failed" || outcome === "lost";
