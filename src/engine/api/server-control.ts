/** What a command may ask of the whole server. WorkerControl (src/server) does it. */

import type { LogLevel } from '../stats/log.ts';
import type { AcceptorRequest } from './acceptor-requests.ts';
import type { Session } from './session.ts';

/** No method waits for another thread (rule "no handler waits for a thread"). */
export interface ServerControl {
  /**
   * Sends a request to the acceptor and parks the session, which gets its reply when the acceptor has answered. The command needs the flag
   * noscript. `onError` runs first if the reply is an error.
   */
  ask(session: Session, request: AcceptorRequest, onError?: () => void): void;
  /** The error for PING while another thread is stuck, or null. */
  stuckError(): string | null;
  setActiveExpire(on: boolean): void;
  /** Lets RESTORE accept payloads with wrong checksums. */
  skipChecksums(on: boolean): void;
  /** DEBUG SLEEP: blocks this thread, which holds no latch. */
  sleepSync(ms: number): void;
  /** The real path of a directory, relative to `base`; null: it does not exist. */
  directory(base: string, path: string): string | null;
  /** Returns before the line is written. */
  log(text: string): void;
  /** As `log`, which has the level notice. */
  logAt(level: LogLevel, text: string): void;
  /** CONFIG REWRITE: null, or the error. */
  rewriteConfig(): string | null;
  /** ACL LOAD and SAVE: null, or the error. */
  loadUsers(): string | null;
  saveUsers(): string | null;
  /** Applies settings that CONFIG SET has changed. Null, or why that failed. */
  settingsChanged(names: readonly string[]): string | null;
  /** DEBUG SEGFAULT and similar commands: ends the process. */
  crash(kind: 'segfault' | 'panic' | 'restart' | 'oom'): void;
}
