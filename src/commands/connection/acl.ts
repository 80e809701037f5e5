/** ACL commands that show or change users. */
import { aclLine } from '../../engine/acl/acl-file.ts';
import type { Selector } from '../../engine/acl/selector.ts';
import type { RuleError } from '../../engine/acl/user.ts';
import { DEFAULT_USER } from '../../engine/acl/users.ts';
import { ALLOWED, denialText, findDryRunDenial } from '../../engine/api/session/permission.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { passToKeeper } from '../../engine/api/session/user-keeper.ts';
import { arityError } from '../../engine/api/spec/unknown-commands.ts';
import type { ClientInfo } from '../../engine/stats/client-info.ts';
import { CLIENT_FLAG } from '../../engine/stats/client-records.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { killUsers } from './client-kill.ts';

export function aclWhoami(session: Session, _args: Args, reply: ReplyWriter): void {
  reply.bulkText(session.user.name);
}

/** Runs ACL USERS: replies with the names of all users. */
export function aclUsers({ server }: Session, _args: Args, reply: ReplyWriter): void {
  reply.bulkTexts(server.users.all().map(({ name }) => name));
}

/** Runs ACL LIST: replies with one line of rules for each user. */
export function aclList({ server }: Session, _args: Args, reply: ReplyWriter): void {
  reply.bulkTexts(server.users.all().map(aclLine));
}

/** Runs ACL GETUSER. The reply is null for an unknown user. */
export function aclGetuser({ server }: Session, args: Args, reply: ReplyWriter): void {
  const user = server.users.find(args.text(2));
  if (user === null) return reply.null();
  const [own, ...others] = user.selectors;
  // Redis has no `databases` field, so it is included only for users with a database rule.
  const showsDatabases = user.selectors.some(({ databases }) => !databases.isDefault);
  reply.map(showsDatabases ? 7 : 6);
  reply.bulkText('flags');
  reply.set(user.flags.length);
  for (const flag of user.flags) reply.bulkText(flag);
  reply.bulkText('passwords');
  reply.bulkTexts(user.passwords);
  replySelector(own, showsDatabases, reply);
  reply.bulkText('selectors');
  reply.array(others.length);
  for (const selector of others) {
    reply.map(showsDatabases ? 4 : 3);
    replySelector(selector, showsDatabases, reply);
  }
}

/** Writes the commands, keys and channels of a selector, and its databases if `showsDatabases`, as map entries. */
function replySelector(selector: Selector, showsDatabases: boolean, reply: ReplyWriter): void {
  reply.bulkText('commands');
  reply.bulkText(selector.commandText);
  reply.bulkText('keys');
  reply.bulkText(selector.keyText);
  reply.bulkText('channels');
  reply.bulkText(selector.channelText);
  if (!showsDatabases) return;
  reply.bulkText('databases');
  reply.bulkText(selector.databases.text);
}

export function aclSetuser(session: Session, args: Args, reply: ReplyWriter): void {
  const { users } = session.server;
  const name = args.text(2);
  const rules = Array.from({ length: args.count - 3 }, (_, i) => args.text(3 + i));
  if (passToKeeper(session, { kind: 'set', name, rules }, reply)) return;
  const error = users.set(name, rules);
  if (error === null) applyToSubscribers(session, reply, name);
  else reply.error(setUserError(error));
}

/** Formats an invalid ACL rule as the error message of ACL SETUSER. */
export function setUserError({ rule, message }: RuleError): string {
  return rule === null ? `ERR ${message}` : `ERR Error in ACL SETUSER modifier '${rule}': ${message}`;
}

/**
 * Applies changed permissions to subscribers, and replies OK once no client can still receive messages that its user is
 * denied. `name` is the changed user, or null if several users may have changed.
 */
function applyToSubscribers(session: Session, reply: ReplyWriter, name: string | null): void {
  const { clients, control, pushes, users } = session.server;
  if (pushes.channelCount() + pushes.patternCount() + pushes.shardChannelCount() === 0) return reply.ok();
  const user = name === null ? null : users.find(name);
  const isAffected = ({ flags, userNumber }: ClientInfo): boolean =>
    (flags & CLIENT_FLAG.subscriber) !== 0 && (user === null || (userNumber === user.number && !user.isUnrestricted));
  if (clients.list().some(isAffected)) control.ask(session, { kind: 'users-changed' });
  else reply.ok();
}

export function aclDeluser(session: Session, args: Args, reply: ReplyWriter): void {
  const { users } = session.server;
  const names = Array.from({ length: args.count - 2 }, (_, i) => args.text(2 + i));
  if (names.includes(DEFAULT_USER)) return reply.error(`ERR The '${DEFAULT_USER}' user cannot be removed`);
  if (passToKeeper(session, { kind: 'delete', names }, reply)) return;
  const deleted = [...new Set(names)].map((name) => users.find(name)).filter((user) => user !== null);
  users.delete(deleted.map(({ name }) => name));
  killUsers(session, new Set(deleted.map(({ number }) => number)));
  reply.integer(deleted.length);
}

export function aclLoad(session: Session, _args: Args, reply: ReplyWriter): void {
  const { users, control } = session.server;
  if (passToKeeper(session, { kind: 'load' }, reply)) return;
  const before = users.all();
  const errorText = control.loadUsers();
  if (errorText !== null) return reply.error(`ERR ${errorText}`);
  killUsers(session, new Set(before.map(({ number }) => number).filter((number) => !users.has(number))));
  applyToSubscribers(session, reply, null);
}

/** Runs ACL SAVE. The file is written synchronously, and a failure is returned as an error reply. */
export function aclSave({ server }: Session, _args: Args, reply: ReplyWriter): void {
  const errorText = server.control.saveUsers();
  if (errorText !== null) return reply.error(`ERR ${errorText}`);
  server.userKeeper?.recordSaved();
  reply.ok();
}

/** Runs ACL DRYRUN against the session's selected database. A denial is reported as a bulk string, not as an error. */
export function aclDryrun({ server, db }: Session, args: Args, reply: ReplyWriter): void {
  const user = server.users.find(args.text(2));
  if (user === null) return reply.error(`ERR User '${args.text(2)}' not found`);
  const inner = args.from(3);
  const command = server.commands.lookup(inner);
  if (command === null || (command.isContainer && inner.count > 1))
    return reply.error(`ERR Command '${args.text(3)}' not found`);
  if (!command.arityFits(inner.count)) return reply.error(arityError(command));
  const denial = findDryRunDenial(user, command, inner, db);
  if (denial === ALLOWED) reply.ok();
  else reply.bulkText(denialText(user, command, denial, inner));
}
