/**
 * What has become of a command, or what is to become of it. Every step from the connection to the executor returns one
 * of these.
 */

/** The command has run, and its reply is in the reply buffer. It has not been counted yet. */
export const DONE = 0;
/**
 * Nothing has happened, and the command must wait: a latch is busy, a key is locked, a shard is ahead of the clock, or
 * its slot is held.
 */
export const BUSY = 1;
/** Nothing has happened, because the state of the server has changed since the gate. */
export const GATE = 2;
/** The command is finished and counted. Its reply is in the reply buffer, or another node will send it. */
export const ANSWERED = 3;
/** The session is parked. The reply comes later, through its peer. */
export const PARKED = 4;
/** Nothing has happened, because the command must wait for the end of the script that runs on this thread. */
export const LATER = 5;
/** The command may go on to its next step. */
export const RUN = 6;
/** The command may run only if `Placement.confirm` agrees under its latches. */
export const CONFIRM = 7;
/** The command belongs to another node. `Placement.error` has its reply. */
export const REDIRECT = 8;
/** The command has waited, and must be dispatched again as if it had just arrived. */
export const RETRY = 9;
/** Nothing has happened, because a command of a script needs shards that are not latched. */
export const NEEDS_LATCHES = 10;

export type Verdict =
  | typeof DONE
  | typeof BUSY
  | typeof GATE
  | typeof ANSWERED
  | typeof PARKED
  | typeof LATER
  | typeof RUN
  | typeof CONFIRM
  | typeof REDIRECT
  | typeof RETRY
  | typeof NEEDS_LATCHES;
