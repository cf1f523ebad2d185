// The pause between two rounds over all servers begins with minBackoff and doubles up to maxBackoff.
const minBackoff = 25;
export const maxBackoff = 2_000;

/** Returns the backoff that follows on one, or the first one for 0. */
export function nextBackoff(backoff: number): number {
  return Math.min(Math.max(minBackoff, 2 * backoff), maxBackoff);
}
