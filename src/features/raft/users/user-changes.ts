/**
 * Manages the group's ACL users on the acceptor: turns ACL commands into new user lists, one at a time, and closes the
 * connections that a committed list revokes.
 */
import { setUserError } from '../../../commands/connection/acl.ts';
import { DEFAULT_USER, type ListedUser, OPEN_TO_ALL } from '../../../engine/acl/users.ts';
import type { Requester } from '../../../engine/api/session/acceptor-requests.ts';
import type { UserChange } from '../../../engine/api/session/user-keeper.ts';
import { CLIENT_FLAG } from '../../../engine/stats/client-records.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { readAclFile } from '../../../server/threads/user-settings.ts';
import { DiskWaits } from '../../../storage/journal/disk-waits.ts';
import type { GroupUsers } from '../core/raft-types.ts';
import { AGAIN, type ThreadRequest } from '../node/raft-thread-messages.ts';
import { boundedWaitMs } from '../proxy/wait-limits.ts';
import { nextRevision } from './former-users.ts';
import { MemberUsers } from './member-users.ts';
import { fitsGroup, TOO_MANY_USERS } from './user-lines.ts';
import { readUsers, type StoredUsers, UsersFile } from './users-file.ts';

const MAX_WAITING = 1024;
const RETRY_MS = 500;
/** A change is tried for this many election timeouts, or for `raft-wait` if that is longer. */
const TIMEOUT_ELECTIONS = 10;
const OK = '+OK\r\n';

/** A command that changes users. `author` is the client's user at the time when the command was allowed. */
export interface UserCommand {
  readonly change: UserChange;
  readonly author: Omit<ListedUser, 'name'>;
}

const errorReply = (text: string): string => `-${text.replace(/[\r\n]/g, ' ')}\r\n`;

/** Serializes user changes. Replies TRYAGAIN if 1024 changes are already waiting, or if a change times out. */
export class UserChanges {
  readonly member: MemberUsers;
  private readonly acceptor: Acceptor;
  private readonly ask: (request: ThreadRequest) => Promise<string>;
  private readonly file: UsersFile;
  private queue: Promise<unknown> = Promise.resolve();
  private waiting = 0;
  /**
   * The client whose change is in progress. If the change revokes that client's own user, the client is closed after
   * its reply.
   */
  private running: { session: number; isRevoked: boolean } | null = null;
  private lastError = '';

  /**
   * Activates the stored users, so it must be constructed before any port opens. `ask` sends a request to the Raft
   * thread. Throws DamageError.
   */
  constructor(
    acceptor: Acceptor,
    place: { directory: string; hasLostDirectory: boolean },
    ask: (request: ThreadRequest) => Promise<string>,
  ) {
    this.acceptor = acceptor;
    this.ask = ask;
    const warn = (text: string): void => acceptor.log.line('warning', text);
    const { directory } = place;
    const { files } = acceptor.host;
    const store = (stored: StoredUsers): void => {
      if (!place.hasLostDirectory) this.file.store(stored);
    };
    this.file = new UsersFile({ files, directory, releaseReserve: (bytes) => ask({ kind: 'make-room', bytes }), warn });
    this.member = new MemberUsers({ users: acceptor.users, store, warn }, readUsers(files, directory));
    if (!fitsGroup([...this.member.wanted()]))
      acceptor.startup.fatal(`${TOO_MANY_USERS}. The configured users exceed this limit.`);
  }

  /**
   * Periodically retries failed writes of the users file and uncommitted configuration changes. Call it once, after the
   * Raft thread has started.
   */
  async runMaintenance(): Promise<void> {
    void this.file.flush();
    if (this.member.hasPending && this.waiting === 0) {
      const reply = await this.runSerialized((endMs) => this.commit(null, endMs));
      if (reply !== OK && reply !== this.lastError)
        this.acceptor.log.line(
          'warning',
          `The configured users have not been committed to the group yet: ${reply.slice(1).trim()}`,
        );
      this.lastError = reply;
    }
    this.acceptor.host.after(RETRY_MS, () => this.acceptor.host.watch(this.runMaintenance()));
  }

  /** Activates committed users, and notifies the Raft thread once no client retains access that they revoke. */
  async adopt(users: GroupUsers, isLate: boolean): Promise<void> {
    this.closeClientsOf(this.member.adopt(users, isLate));
    await this.finishChange();
    await this.ask({ kind: 'users-applied', revision: users.revision });
  }

  /** Executes an ACL command, and sends its reply. */
  async answer(asker: Requester, command: UserCommand): Promise<void> {
    if (this.waiting >= MAX_WAITING)
      return this.acceptor.answer(asker, errorReply('TRYAGAIN Too many changes of users are waiting'));
    await this.runSerialized(async (endMs) => {
      const running = (this.running = { session: asker.session, isRevoked: false });
      const reply = await this.commit(command, endMs).finally(() => (this.running = null));
      this.acceptor.answer(asker, reply, running.isRevoked);
    });
  }

  private runSerialized<T>(run: (endMs: number) => Promise<T>): Promise<T> {
    const { settings, host } = this.acceptor;
    settings.refresh();
    const ms = Math.max(boundedWaitMs(settings), TIMEOUT_ELECTIONS * settings.number('raft-election-timeout'));
    const endMs = host.clock.uptimeMs() + ms;
    this.waiting++;
    const result = this.queue.then(() => run(endMs)).finally(() => this.waiting--);
    // Keep the queue going after an error; the caller receives the error through `result`.
    this.queue = result.catch(() => {});
    return result;
  }

  /**
   * Commits a command, or with null the pending configuration changes, and returns the RESP reply. Even a change
   * without effect goes through the log, because this member's users may be out of date.
   */
  private async commit(command: UserCommand | null, endMs: number): Promise<string> {
    const { member } = this;
    while (this.acceptor.host.clock.uptimeMs() < endMs) {
      if (member.committed === undefined) {
        const outcome = await this.ask({ kind: 'await-users' });
        if (outcome !== OK) return outcome;
      }
      const texts = member.wanted();
      const inForce = [...texts];
      const reply = command === null ? OK : this.edit(texts, command.change);
      if (reply.startsWith('-')) return reply;
      const lines = [...texts];
      if (!fitsGroup(lines)) return errorReply(`ERR ${TOO_MANY_USERS}`);
      // Reject the command if its author's user has changed. Otherwise a user that was revoked while the command
      // waited, or on a lagging member, could recreate itself.
      if (command !== null && this.hasChanged(command.author) && JSON.stringify(lines) !== JSON.stringify(inForce))
        return errorReply('TRYAGAIN The user of this connection has been changed meanwhile');
      const users = nextRevision(member.committed!, lines, inForce);
      const outcome = await this.ask({ kind: 'set-users', users });
      if (outcome === AGAIN) continue;
      if (outcome !== OK) return outcome;
      this.closeClientsOf(member.adopt(users));
      this.closeClientsOf(member.settle(users.revision));
      if (command?.change.kind === 'load') member.recordConfigured(lines);
      await this.finishChange();
      return reply;
    }
    return errorReply('TRYAGAIN The users could not be changed in time');
  }

  private hasChanged({ number, text }: UserCommand['author']): boolean {
    return this.acceptor.users.withNumber(number)?.text !== text;
  }

  /**
   * Waits until revoked subscribers are closed and the users file is written. Waits at most one election timeout for
   * the disk.
   */
  private async finishChange(): Promise<void> {
    await this.checkSubscribers();
    const { host, memory, settings } = this.acceptor;
    const flushed = new DiskWaits(memory.journal, host.realClock).measureAsync('admin', this.file.flush());
    await Promise.race([flushed, host.pause(settings.number('raft-election-timeout'))]);
  }

  /** Applies a change to `texts`, the map from user names to rules. Returns the command's RESP reply. */
  private edit(texts: Map<string, string>, change: UserChange): string {
    const { users, settings } = this.acceptor;
    if (change.kind === 'delete') return `:${change.names.filter((name) => texts.delete(name)).length}\r\n`;
    const lines = change.kind === 'set' ? [change] : readAclFile(this.acceptor.host.files, settings, users);
    if (typeof lines === 'string') return errorReply(`ERR ${lines}`);
    if (change.kind === 'load') {
      texts.clear();
      if (!lines.some(({ name }) => name === DEFAULT_USER)) lines.push({ name: DEFAULT_USER, rules: OPEN_TO_ALL });
    }
    for (const line of lines) {
      const text = users.textAfter(texts.get(line.name), line);
      if (typeof text !== 'string') return errorReply(setUserError(text));
      texts.set(line.name, text);
    }
    return OK;
  }

  private async checkSubscribers(): Promise<void> {
    const { clientRecords, supervisor } = this.acceptor;
    if (!clientRecords.list().some(({ flags }) => (flags & CLIENT_FLAG.subscriber) !== 0)) return;
    supervisor.broadcast({ kind: 'check-subscriptions' });
    await supervisor.nextOfAll('subscriptions-checked');
  }

  private closeClientsOf(numbers: ReadonlySet<number>): void {
    const { clientRecords, access } = this.acceptor;
    if (numbers.size === 0) return;
    for (const { id, record, userNumber } of clientRecords.list()) {
      if (!numbers.has(userNumber)) continue;
      if (id === this.running?.session) this.running.isRevoked = true;
      else clientRecords.kill(record, id);
    }
    access.wakeWorkers();
  }
}
