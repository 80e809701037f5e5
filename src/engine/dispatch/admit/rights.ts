/** Checks commands against the ACL permissions of the client's user. Not needed if `User.isUnrestricted` is true. */

import type { Args } from '../../../resp/args.ts';
import { MAX_OBJECT_BYTES } from '../../acl/acl-log.ts';
import type { User } from '../../acl/user.ts';
import { ERR } from '../../api/errors.ts';
import {
  ALLOWED,
  DENIED,
  denialText,
  deniedArgument,
  deniedPart,
  nextDatabase,
  tryFindDenial,
  UNDECIDED,
} from '../../api/session/permission.ts';
import { recordRefusal } from '../../api/session/refusals.ts';
import type { Session } from '../../api/session/session.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import type { DeferredReports } from '../account/deferred-reports.ts';

/** The reasons why EXEC refuses a queued command, by DENIED. */
const CHANGED_REASONS = [
  '',
  'no permission to access the database',
  'no permission to execute the command or subcommand',
  'no permission to touch the specified keys',
  'no permission to access one of the channels used as arguments',
];
const CHANGED =
  'NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. ' +
  'This command is no longer allowed for the following reason: ';

type ErrorFormatter = (user: User, command: CommandInfo, denial: number) => string;

const NO_PERMISSION: ErrorFormatter = (user, command, denial) => `NOPERM ${denialText(user, command, denial, null)}`;
const IN_SCRIPT: ErrorFormatter = (user, command, denial) =>
  `ERR ACL failure in script: ${denialText(user, command, denial, null)}`;
const IN_EXEC: ErrorFormatter = (_user, _command, denial) => CHANGED + CHANGED_REASONS[deniedPart(denial)];

/** Returns the error for a command that the client's user may not run, or null. */
export function refuseByRights(session: Session, command: CommandInfo, args: Args): string | null {
  return refuse(session, command, args, nextDatabase(session), NO_PERMISSION);
}

/** The users whose permissions apply to the commands that a script calls. */
export type ScriptRights = Pick<Session, 'user' | 'scriptUser'>;

/** Returns a copy of the permissions that later ACL changes do not affect. */
export function snapshotRights({ user, scriptUser }: ScriptRights): ScriptRights {
  return { user: user.snapshot(), scriptUser: scriptUser?.snapshot() ?? null };
}

/**
 * Like `refuseByRights`, for a command that a script calls. If another node relayed the script, that node cannot see
 * the call, so the permissions of the original user (`scriptUser`) are also checked here.
 */
export function refuseInScript(
  session: Session,
  { user, scriptUser }: ScriptRights,
  command: CommandInfo,
  args: Args,
  reports: DeferredReports,
): string | null {
  const { db } = session;
  const error = user.isUnrestricted ? null : refuse(session, command, args, db, IN_SCRIPT, reports, user);
  return error ?? (scriptUser === null ? null : refuse(session, command, args, db, IN_SCRIPT, reports, scriptUser));
}

/**
 * Like `refuseByRights`, for a queued command that EXEC runs in database `db`. The permissions may have changed since
 * the command was queued.
 */
export function refuseInExec(session: Session, command: CommandInfo, args: Args, db: number): string | null {
  return refuse(session, command, args, db, IN_EXEC);
}

/** Like `refuseByRights`, for a client of another thread. Adds no ACL LOG entry; the client's thread does that. */
export function refuseRemotely(user: User, command: CommandInfo, args: Args, db: number): string | null {
  const denial = tryFindDenial(user, command, args, db);
  if (denial === UNDECIDED) return ERR.NO_BUFFER;
  return denial === ALLOWED ? null : (unnamedKeysError(command, args, denial) ?? NO_PERMISSION(user, command, denial));
}

function refuse(
  session: Session,
  command: CommandInfo,
  args: Args,
  db: number,
  formatError: ErrorFormatter,
  scriptReports: DeferredReports | null = null,
  user = session.user,
): string | null {
  const denial = tryFindDenial(user, command, args, db);
  if (denial === UNDECIDED) return ERR.NO_BUFFER;
  if (denial === ALLOWED) return null;
  const ownError = unnamedKeysError(command, args, denial);
  if (ownError !== null) return ownError;
  // ACL LOG shows the command that the client has sent. Within a script or a transaction, that is EVAL or EXEC.
  if (formatError === NO_PERMISSION) session.lastCommand = command.id;
  record(session, command, args, denial, scriptReports);
  return formatError(user, command, denial);
}

/**
 * Returns the error if access was denied to keys that are not among the command's arguments, otherwise null. As in
 * Redis, the command supplies this message itself, and no ACL LOG entry is added.
 */
function unnamedKeysError(command: CommandInfo, args: Args, denial: number): string | null {
  return deniedPart(denial) === DENIED.unnamedKeys ? command.spec.readsUnnamedKeys!(args) : null;
}

function record(
  session: Session,
  command: CommandInfo,
  args: Args,
  denial: number,
  scriptReports: DeferredReports | null,
): void {
  const part = deniedPart(denial);
  const isCommand = part === DENIED.command;
  const name = isCommand ? command.shownName : args.textPrefix(deniedArgument(denial), MAX_OBJECT_BYTES);
  const reason = isCommand
    ? 'command'
    : part === DENIED.key
      ? 'key'
      : part === DENIED.database
        ? 'database'
        : 'channel';
  if (scriptReports === null) recordRefusal(session, reason, name);
  else scriptReports.add(name.length, () => recordRefusal(session, reason, name, true));
}
