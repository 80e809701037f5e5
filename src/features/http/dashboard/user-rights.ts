/** Tells the dashboard which commands, databases and keys its user may use. The user needs no ACL command for this. */
import { KEY_USE, type Selector } from '../../../engine/acl/selector.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { FLAG } from '../../../engine/api/spec/spec.ts';
import { denialOf, selecting, type Words } from './user-commands.ts';

/** Returns the NOPERM error of a request that selects `db` and runs the command, or null if it is permitted. */
export function denialIn(session: Session, words: Words, db: number): string | null {
  const denials = [...selecting(db), words].map((command) => denialOf(session, command, db));
  return denials.find((denial) => denial !== null) ?? null;
}

function commandsAllowedBy({ server }: Session, selectors: readonly Selector[]): string[] {
  const allowed = server.commands.byId.filter(({ aclId }) => selectors.some((one) => one.allowsCommand(aclId)));
  return allowed.map(({ fullName }) => fullName);
}

/** Returns the names, such as `client|list`, of the commands that some selector allows, whatever their keys. */
export function runnableCommands(session: Session): string[] {
  return commandsAllowedBy(session, session.user.selectors);
}

/** Like `runnableCommands`, but counts only the selectors that may write some key of `db`. */
export function commandsWithWritableKeys(session: Session, db: number): string[] {
  const writers = session.user.selectors.filter((one) => one.writesSomeKeys && !one.databases.refuses(db));
  return commandsAllowedBy(session, writers);
}

/**
 * Returns the databases that the user may scan and that have keys, or the first of them if all are empty. The count is
 * null without permission for DBSIZE.
 */
export function scannableDatabases(session: Session): [db: number, keys: number | null][] {
  const { databases, spaces } = session.server;
  const keysIn = (db: number) => spaces.reduce((sum, space) => sum + space.visibleCount(db), 0);
  const mayScan = (db: number) => denialIn(session, ['SCAN', '0'], db) === null;
  const all = Array.from({ length: databases }, (_, db) => db);
  const used = all.filter((db) => keysIn(db) > 0 && mayScan(db));
  const offered = used.length > 0 ? used : all.values().filter(mayScan).take(1).toArray();
  return offered.map((db) => [db, denialIn(session, ['DBSIZE'], db) === null ? keysIn(db) : null]);
}

/** Decides which key names a user may see: those that one selector lets the user read with at least one command. */
export class ReadableKeys {
  private readonly session: Session;
  private readonly selectors: readonly Selector[];

  constructor(session: Session) {
    const reads = session.server.commands.byId.filter(
      ({ flagBits, spec }) => (flagBits & FLAG.readonly) !== 0 && spec.keys.length > 0,
    );
    this.session = session;
    this.selectors = session.user.selectors.filter((one) => reads.some(({ aclId }) => one.allowsCommand(aclId)));
  }

  /** True if the user may read every key of every database. */
  get hasAll(): boolean {
    return this.selectors.some((one) => one.databases.isComplete && one.allowsEveryKey(KEY_USE.read));
  }

  /** `name` is in latin1. If its database is unknown, pass null: the name must then be readable in all databases. */
  has(name: string, db: number | null): boolean {
    const key = Buffer.from(name, 'latin1');
    return this.selectors.some(
      (one) =>
        (db === null ? one.databases.isComplete : !one.databases.refuses(db)) &&
        this.session.user.derivedKeys.allows(one, key, 0, key.length, KEY_USE.read),
    );
  }
}
