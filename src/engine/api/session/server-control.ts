/** Server-wide operations that commands can request. Implemented by WorkerControl (src/server). */

import type { LogLevel } from '../../stats/log.ts';
import type { AcceptorRequest } from './acceptor-requests.ts';
import type { Session } from './session.ts';

/**
 * Server-wide operations for command handlers. No method waits for another thread
 * (rule "no handler waits for a thread").
 */
export interface ServerControl {
  /**
   * Sends a request to the acceptor and parks the session until the acceptor's reply arrives. The calling command must
   * have the noscript flag. If the reply is an error, `onError` runs before it is sent.
   */
  ask(session: Session, request: AcceptorRequest, onError?: () => void): void;
  /**
   * Sends a request on behalf of a session's whole EXEC, and passes the acceptor's reply to `onReply`. That reply is
   * independent of the replies to `ask`, and also arrives if the client has left.
   */
  askAfterExec(sessionId: number, request: AcceptorRequest, onReply: (reply: string) => void): void;
  /** Returns true while another thread is stuck (rule "stuck workers"). */
  isStuck(): boolean;
  setActiveExpire(on: boolean): void;
  /** Lets RESTORE accept payloads with wrong checksums. */
  skipChecksums(on: boolean): void;
  /** Blocks this thread (DEBUG SLEEP). The caller must not hold a latch. */
  sleepSync(ms: number): void;
  /** Returns the real path of a directory, which is resolved relative to `base`, or null if it does not exist. */
  directory(base: string, path: string): string | null;
  /** Logs a line, and returns before it is written. */
  log(text: string): void;
  /** Logs a line at the given level; `log` uses the level notice. */
  logAt(level: LogLevel, text: string): void;
  /** Removes the flushed keys from the RDB file, if there are save points. The caller must hold all latches. */
  afterFlushAll(): void;
  /** Runs CONFIG REWRITE. Returns the error, or null. */
  rewriteConfig(): string | null;
  /** `loadUsers` runs ACL LOAD, and `saveUsers` runs ACL SAVE. Both return an error message, or null. */
  loadUsers(): string | null;
  saveUsers(): string | null;
  /** Applies settings that CONFIG SET has changed. Returns the error, or null. */
  settingsChanged(names: readonly string[]): string | null;
  /** Terminates the process, for DEBUG SEGFAULT and similar commands. */
  crash(kind: 'segfault' | 'panic' | 'restart' | 'oom'): void;
}
