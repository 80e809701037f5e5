/**
 * The results of the three stages that a command passes: admission, execution and dispatch. The constants have
 * distinct values, so a function can return a union of two types.
 */

/** The command has run, and its reply is in the reply buffer. */
export const DONE = 0;
/**
 * Nothing has changed, and the command must wait: a latch is busy, a key is locked, a shard is ahead of the clock, or
 * the placement holds its slot.
 */
export const BUSY = 1;
/** Nothing has changed, and the command must pass the gate again, usually because the server's state has changed. */
export const GATE = 2;
/** Nothing has changed, because the command needs more latches, or exclusive latches instead of shared ones. */
export const NEEDS_LATCHES = 10;

/** Like DONE, for a command that has records in a journal. */
export const WROTE = 11;

/** The result of one attempt to run a command under its latches. */
export type ExecutionResult = typeof DONE | typeof BUSY | typeof GATE;

/** Like DONE, but the reply is an error that a script passed on from a command, so INFO has already counted it. */
export const ERROR_COUNTED = 8;

/** The result of one attempt to run any command, including a script. */
export type CommandResult = ExecutionResult | typeof ERROR_COUNTED;

/** The command is finished and counted. Its reply is in the reply buffer, or another node will send the reply. */
export const ANSWERED = 3;
/** The session is parked. The reply comes later, through the session's peer. */
export const PARKED = 4;
/**
 * Nothing has changed. The caller must dispatch the command again after the script that is running on this thread has
 * finished.
 */
export const LATER = 5;

/** The result that the dispatcher returns to the connection. */
export type DispatchResult = typeof ANSWERED | typeof PARKED | typeof LATER;

/** The command may run on this node. */
export const RUN = 6;
/** The command may run only if `Placement.confirm` agrees under its latches. */
export const CONFIRM = 7;
/** The command has waited, and must be dispatched again as if it had just arrived. */
export const RETRY = 9;

/** The command belongs to another node. The value is the error reply, such as MOVED. */
export type Redirect = string;

/** A placement's decision whether this node may run a command. */
export type AdmissionResult = typeof RUN | typeof BUSY | typeof CONFIRM | Redirect;
