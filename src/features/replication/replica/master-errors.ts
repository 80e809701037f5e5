/**
 * Classifies the errors of a master's commands on a replica as fatal or harmless
 * (rule "a replica that differs says so").
 */

import { IDLE_RECORDS } from '../../../engine/api/records/idle-records.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { MINUS } from '../../../resp/ascii.ts';
import { replyEnd } from '../../../resp/reply-end.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';

export interface MasterError {
  /** The name of the command. */
  readonly name: string;
  /** The error reply, without the leading `-`. */
  readonly error: string;
  /** True if the error stops replication; false if the replica continues with the next command. */
  readonly isFatal: boolean;
  /** True if later commands may have been applied, so that only a full sync can repair the data. */
  readonly needsFullSync: boolean;
}

/** Returns the error that begins at `replyAt`, without the leading `-`, or null for any other reply. */
export function errorAt({ buf, pos }: ReplyWriter, replyAt: number): string | null {
  return pos > replyAt && buf[replyAt] === MINUS
    ? buf.toString('latin1', replyAt + 1, replyEnd(buf, replyAt) - 2)
    : null;
}

/** Collects errors until `report`. Each is fatal unless its command changes no data, or `areIgnored` is set. */
export class MasterErrors {
  /** The setting replica-ignore-apply-errors. */
  areIgnored = false;
  /** True after a write has failed. No further command from this connection is applied. */
  hasStopped = false;
  private readonly reply: ReplyWriter;
  private readonly found: MasterError[] = [];

  constructor(reply: ReplyWriter) {
    this.reply = reply;
  }

  /** Returns true if the reply that begins at `replyAt` is an error that stops replication. */
  isFatal(command: CommandInfo, replyAt: number): boolean {
    return errorAt(this.reply, replyAt) !== null && this.stopsAt(command.fullName);
  }

  /** Records the reply that begins at `replyAt`, if it is an error. */
  checkReply(command: CommandInfo, replyAt: number): void {
    const error = errorAt(this.reply, replyAt);
    if (error !== null) this.add(command.fullName, error);
  }

  /** Records an error. It may be called under latches, so the error is only queued until `report`. */
  add(name: string, error: string, needsFullSync = false): void {
    const isFatal = this.stopsAt(name);
    this.hasStopped ||= isFatal;
    this.found.push({ name, error, isFatal, needsFullSync });
  }

  /** Calls `failed` for each error recorded since the last call. The caller must hold no latch. */
  report(failed: (error: MasterError) => void): void {
    if (this.found.length > 0) for (const error of this.found.splice(0)) failed(error);
  }

  private stopsAt(name: string): boolean {
    return !this.areIgnored && !IDLE_RECORDS.has(name);
  }
}
