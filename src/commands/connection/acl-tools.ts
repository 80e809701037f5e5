/** ACL CAT, GENPASS and LOG: the ACL subcommands that do not operate on a user. */
import type { AclLogEntry } from '../../engine/acl/acl-log.ts';
import { CATEGORIES } from '../../engine/acl/categories.ts';
import { wrongFormError } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { namesInCategory } from '../server/command-introspection.ts';

const DEFAULT_PASSWORD_BITS = 256;
const MAX_PASSWORD_BITS = 4096;
const BITS_PER_DIGIT = 4;
const BAD_BITS =
  'ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096';
const SHOWN_ENTRIES = 10;

export function aclCat(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error(wrongFormError(args, 'ACL'));
  const names = args.count === 2 ? CATEGORIES : namesInCategory(session.server.commands, args.text(2));
  if (names.length === 0) reply.error(`ERR Unknown category '${args.text(2)}'`);
  else reply.bulkTexts(names);
}

export function aclGenpass(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error(wrongFormError(args, 'ACL'));
  const bits = args.count === 2 ? DEFAULT_PASSWORD_BITS : longArgument(args, 2, reply);
  if (Number.isNaN(bits)) return;
  if (bits <= 0 || bits > MAX_PASSWORD_BITS) return reply.error(BAD_BITS);
  const digits = Math.ceil(bits / BITS_PER_DIGIT);
  reply.bulkText(session.server.random.hex(Math.ceil(digits / 2)).slice(0, digits));
}

/** Runs ACL LOG [count | RESET]. A negative count shows no entries. */
export function aclLog({ server }: Session, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error(wrongFormError(args, 'ACL'));
  if (args.count === 3 && args.equalsIgnoreCase(2, 'reset')) {
    server.aclLog.reset();
    return reply.ok();
  }
  const count = args.count === 2 ? SHOWN_ENTRIES : longArgument(args, 2, reply);
  if (Number.isNaN(count)) return;
  const entries = server.aclLog.newest(Math.max(count, 0));
  reply.array(entries.length);
  for (const entry of entries) replyEntry(entry, server.nowMs(), reply);
}

function replyEntry(entry: AclLogEntry, nowMs: number, reply: ReplyWriter): void {
  reply.map(10);
  reply.bulkText('count');
  reply.integer(entry.count);
  for (const field of ['reason', 'context', 'object'] as const) {
    reply.bulkText(field);
    reply.bulkText(entry[field]);
  }
  reply.bulkText('username');
  reply.bulkText(entry.user);
  reply.bulkText('age-seconds');
  reply.double(Math.max(nowMs - entry.lastMs, 0) / 1000);
  reply.bulkText('client-info');
  reply.bulkText(entry.client);
  reply.bulkText('entry-id');
  reply.integer(entry.id);
  reply.bulkText('timestamp-created');
  reply.integer(entry.firstMs);
  reply.bulkText('timestamp-last-updated');
  reply.integer(entry.lastMs);
}
