/** The arguments of LMPOP and ZMPOP, and of their blocking variants: `numkeys key … end [COUNT count]`. */

import { ERR } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { atLeastArgument } from '../sorted-sets/sorted-set-arguments.ts';

/** The parsed arguments of one command. The object is reused, so they are valid until the next `read`. */
export class MultiPopRequest {
  /** The keys are arguments firstKey … firstKey + keys - 1. */
  firstKey = 0;
  keys = 0;
  /** True if the last elements are popped: the tail of a list, or the highest scores of a sorted set. */
  isLast = false;
  count = 1;
  private readonly firstEnd: string;
  private readonly lastEnd: string;

  /** `firstEnd` and `lastEnd` are the keywords for the two ends, in lower case. */
  constructor(firstEnd: string, lastEnd: string) {
    this.firstEnd = firstEnd;
    this.lastEnd = lastEnd;
  }

  /** Parses the arguments starting at `index`, which holds `numkeys`. Returns false after an error reply. */
  read(args: Args, index: number, reply: ReplyWriter): boolean {
    this.keys = atLeastArgument(args, index, 1, reply, 'ERR numkeys should be greater than 0');
    if (Number.isNaN(this.keys)) return false;
    this.firstKey = index + 1;
    this.count = 1;
    const where = this.firstKey + this.keys;
    if (where >= args.count) return reply.reject(ERR.SYNTAX, false);
    this.isLast = args.equalsIgnoreCase(where, this.lastEnd);
    if (!this.isLast && !args.equalsIgnoreCase(where, this.firstEnd)) return reply.reject(ERR.SYNTAX, false);
    if (args.count === where + 1) return true;
    if (args.count < where + 3 || !args.equalsIgnoreCase(where + 1, 'count')) return reply.reject(ERR.SYNTAX, false);
    this.count = atLeastArgument(args, where + 2, 1, reply, 'ERR count should be greater than 0');
    if (Number.isNaN(this.count)) return false;
    return args.count === where + 3 || reply.reject(ERR.SYNTAX, false);
  }
}
