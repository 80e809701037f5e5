import { documentsOf } from '../../../../src/features/json/store/documents.ts';
import { decodeReply, type Reply, ReplyError } from '../../../support/reply-reader.ts';
import { InProcess, type InProcessOptions } from '../../commands/in-process.ts';

export type Word = string | number | Buffer;

/**
 * An in-process server whose arguments and replies are UTF-8. With a small `pieceBytes`, even short documents are split
 * into nodes and chunks.
 */
export class JsonServer extends InProcess {
  constructor(pieceBytes?: number, options: InProcessOptions = {}) {
    super({ ...options, settings: { 'enable-debug-command': 'yes', ...options.settings } });
    for (const ks of this.access.spaces) documentsOf(ks).chunkBytes = pieceBytes ?? documentsOf(ks).chunkBytes;
  }

  /** Runs a command and returns the decoded reply. An error reply is returned as a string that begins with `-`. */
  call(...words: Word[]): Reply {
    const bytes = words.map((word) => (Buffer.isBuffer(word) ? word : Buffer.from(String(word))));
    const reply = decodeReply(Buffer.from(this.run(...bytes), 'latin1'));
    if (reply instanceof ReplyError) return `-${reply.message}`;
    return typeof reply === 'string' ? Buffer.from(reply, 'latin1').toString() : reply;
  }

  /** Completes all deferred freeing, and returns the bytes that are still allocated. */
  liveBytes(): number {
    for (const ks of this.access.spaces) while (ks.freeDropped(3));
    return this.access.spaces.reduce((sum, ks) => sum + ks.arena.liveBytes(), 0);
  }
}
