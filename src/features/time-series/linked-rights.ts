/** Applies ACL key patterns and memory rules to the keys that a command reaches through a rule (rule "linked keys"). */
import { MAX_OBJECT_BYTES } from '../../engine/acl/acl-log.ts';
import { KEY_USE } from '../../engine/acl/selector.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import { unnamedKeyCheck } from '../../engine/api/session/permission.ts';
import { recordRefusal } from '../../engine/api/session/refusals.ts';
import type { Args } from '../../resp/args.ts';

/** Returns true if the user may write this key, which is a latin1 string. */
export type LinkedKeyCheck = (key: string) => boolean;

/** Returns the check for the client's command, or null if it may write all keys. A record may. */
export function linkedKeyCheck({ session, isRecord, db }: CommandContext, args: Args): LinkedKeyCheck | null {
  if (session === null || isRecord || (session.user.isUnrestricted && session.scriptUser === null)) return null;
  const { user, scriptUser, server } = session;
  const command = server.commands.lookup(args) ?? server.commands.lookupOwn(args)!;
  const users = scriptUser === null ? [user] : [user, scriptUser];
  const checks = users.map((one) => unnamedKeyCheck(one, command, args, db, KEY_USE.write));
  return (key) => checks.every((mayWrite) => mayWrite(Buffer.from(key, 'latin1')));
}

/** Throws a CommandError and adds an entry to ACL LOG if the user may not write this linked key. */
export function requireWriteAccess(ctx: CommandContext, mayWrite: LinkedKeyCheck | null, key: string): void {
  if (mayWrite === null || mayWrite(key)) return;
  recordRefusal(ctx.session!, 'key', key.slice(0, MAX_OBJECT_BYTES), ctx.inScript);
  throw new CommandError('NOPERM No permissions to write a key that a compaction rule links to this series');
}

/**
 * Throws a CommandError if the memory rule of a linked key is full. This also applies in EXEC and scripts, because
 * their admission knows only the keys in the arguments.
 */
export function checkMemoryRule({ memoryRules, budget, db }: CommandContext, key: string): void {
  if (memoryRules !== null) budget.checkRule(memoryRules.ruleOf(db, Buffer.from(key, 'latin1'), 0, key.length));
}
