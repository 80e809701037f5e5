/**
 * Resolves the `$` IDs of a blocking XREAD before the command is forwarded. A command that still contained `$` could
 * not be resent, because the next leader would resolve `$` to a later entry and skip the entries in between.
 */
import { StreamReadRequest } from '../../../commands/streams/stream-read-request.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import type { Args } from '../../../resp/args.ts';
import { LF } from '../../../resp/ascii.ts';
import { replyEnd } from '../../../resp/reply-end.ts';

const MAP = 37;
const CRLF_BYTES = 2;

const request = new StreamReadRequest();

/**
 * A query for the last entry of each stream whose ID is `$`. The query is itself an XREAD, so it needs the same
 * permissions and fails with the same errors.
 */
export class LastIdQuery {
  /** The arguments of the query. */
  readonly args: Args;
  private readonly original: Args;
  private readonly firstKey: number;
  private readonly firstId: number;

  /** Returns the query that must precede a command, or null if the command needs none. */
  static before(command: CommandInfo, args: Args): LastIdQuery | null {
    if (command.spec.timeout === undefined || command.fullName !== 'xread') return null;
    if (request.parse(args, false) !== null || request.blockAt === 0) return null;
    const firstId = request.firstKey + request.keys;
    for (let i = firstId; i < args.count; i++)
      if (args.equalsIgnoreCase(i, '$')) return new LastIdQuery(args.copyOwned(), request.firstKey, firstId);
    return null;
  }

  private constructor(original: Args, firstKey: number, firstId: number) {
    this.original = original;
    this.firstKey = firstKey;
    this.firstId = firstId;
    this.args = original.rewritten((i) => {
      // `+` selects the last entry of a stream, and `$` selects none.
      if (i >= firstId) return original.equalsIgnoreCase(i, '$') ? '+' : '$';
      // Each option becomes COUNT 1, so the query does not block.
      if (i > 0 && i < firstKey - 1) return i % 2 === 1 ? 'COUNT' : '1';
      return null;
    });
  }

  /**
   * Returns the original arguments with each `$` replaced, given the reply to the query. An empty stream gets the ID 0,
   * because any entry that it will have is new.
   */
  resolve(reply: Buffer): Args {
    const { original, firstKey, firstId } = this;
    const afterLine = (at: number): number => reply.indexOf(LF, at) + 1;
    const ids: (string | null)[] = [];
    // The reply lists the streams that have entries, in the order of the keys: name, [[id, fields]].
    let at = afterLine(0);
    for (let key = firstKey; key < firstId; key++) {
      const isLast = original.equalsIgnoreCase(key - firstKey + firstId, '$');
      ids.push(isLast ? '0' : null);
      if (!isLast || at === reply.length) continue;
      const nameAt = reply[0] === MAP ? at : afterLine(at);
      const entriesAt = replyEnd(reply, nameAt);
      if (!original.equals(key, reply.subarray(afterLine(nameAt), entriesAt - CRLF_BYTES))) continue;
      const idAt = afterLine(afterLine(afterLine(entriesAt)));
      ids[key - firstKey] = reply.toString('latin1', idAt, afterLine(idAt) - CRLF_BYTES);
      at = replyEnd(reply, entriesAt);
    }
    return original.rewritten((i) => (i < firstId ? null : ids[i - firstId]));
  }
}
