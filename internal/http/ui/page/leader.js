// The server's explanation of why a cluster has no leader. It appears in several responses, but the
// page shows it once.

import { moment } from "./format.js";

const NO_LEADER = "there is no leader"; // see internal/wire/messages

/** @type {(message: string) => boolean} */
export const saysNoLeader = (message) => message.includes(NO_LEADER);

/** @type {(message: string) => string} */
export const withoutReason = (message) => (saysNoLeader(message) ? message.slice(0, message.indexOf(NO_LEADER)) + NO_LEADER : message);

/**
 * Replaces the UTC timestamps in a message with times in the browser's zone.
 * @type {(message: string) => string}
 */
export const withLocalTimes = (message) => message.replace(/\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)/g, (time) => (Date.parse(time) ? moment(time) : time));
