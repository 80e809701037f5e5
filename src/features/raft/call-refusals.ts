/** The errors with which a call to the leader is refused before anything is written, so that a retry is safe. */

/** The message for each code. The codes are part of the protocol (docs/internals/formats.md). */
export const REFUSALS = {
  'no-leader': 'the group has no leader',
  'not-leader': 'this node is not the leader',
  'users-changed': 'the users have changed meanwhile',
} as const;

type RefusalCode = keyof typeof REFUSALS;

/** An error as it is sent to another member, in a JSON frame. */
export interface SentError {
  readonly problem: string;
  readonly code?: string | undefined;
}

/** A refused call. After any other error, the outcome of the call is unknown. */
export class CallRefusedError extends Error {
  readonly code: RefusalCode;

  constructor(code: RefusalCode) {
    super(REFUSALS[code]);
    this.code = code;
  }
}

/** Restores an error that another member has sent. A code that only newer versions know yields a plain Error. */
export function receivedError({ problem, code = '' }: SentError): Error {
  return Object.hasOwn(REFUSALS, code) ? new CallRefusedError(code as RefusalCode) : new Error(problem);
}
