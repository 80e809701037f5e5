/** Encodes commands as RESP arrays of bulk strings. Replies use the same encoding, so a ReplyWriter can write them. */
import type { ReplyWriter } from '../../resp/reply-writer.ts';

export type CommandArgument = string | number | Buffer;
export type CommandWords = readonly CommandArgument[];

/** Replaces the contents of `frames` by these commands. Strings are encoded as UTF-8. */
export function writeFrames(frames: ReplyWriter, commands: readonly CommandWords[]): void {
  frames.rewind(0);
  for (const words of commands) {
    frames.array(words.length);
    for (const word of words) {
      if (typeof word === 'number' || isAscii(word)) frames.bulkText(String(word));
      else {
        const bytes = typeof word === 'string' ? Buffer.from(word) : word;
        frames.bulk(bytes, 0, bytes.length);
      }
    }
  }
}

function isAscii(word: string | Buffer): boolean {
  return typeof word === 'string' && Buffer.byteLength(word) === word.length;
}
