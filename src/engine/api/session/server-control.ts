/** What a command may ask of the whole server. WorkerControl (src/server) does it. */

import type { LogLevel } from '../../stats/log.ts';
import type { AcceptorRequest } from './acceptor-requests.ts';
import type { Session } from './session.ts';

/** No method waits for another thread (rule "no handler waits for a thread"). */
export interface ServerControl {
  /**
   * Sends a request to the acceptor and parks the session, which gets its reply when the acceptor has answered. The
   * command needs the flag noscript. `onError` runs first if the reply is an error.
   */
  ask(session: Session, request: AcceptorRequest, onError?: () => void): void;
  /** Returns the error for PING while another thread is stuck, or null. */
  stuckError(): string | null;
  setActiveExpire(on: boolean): void;
  /** Lets RESTORE accept payloads with wrong checksums. */
  skipChecksums(on: boolean): void;
  /** Blocks this thread, which holds no latch (DEBUG SLEEP). */
  sleepSync(ms: number): void;
  /** Returns the real path of a directory, which is resolved relative to `base`, or null if it does not exist. */
  directory(base: string, path: string): string | null;
  /** Logs a line, and returns before it is written. */
  log(text: string): void;
  /** Logs a line at the given level; `log` uses the level notice. */
  logAt(level: LogLevel, text: string): void;
  /** Runs CONFIG REWRITE. Returns the error, or null. */
  rewriteConfig(): string | null;
  /** These two run ACL LOAD and ACL SAVE. They return the error, or null. */
  loadUsers(): string | null;
  saveUsers(): string | null;
  /** Applies settings that CONFIG SET has changed. Returns the error, or null. */
  settingsChanged(names: readonly string[]): string | null;
  /** Ends the process, for DEBUG SEGFAULT and similar commands. */
  crash(kind: 'segfault' | 'panic' | 'restart' | 'oom'): void;
}
