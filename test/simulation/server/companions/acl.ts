/**
 * All clients but the first log in as a user whose rules the operator changes during the load. No handler may run for a
 * request that the rules in force forbid, and each denial needs rules that explain it.
 */
import type { Command } from '../../../../src/engine/api/command.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { ReplyError } from '../../../support/reply-reader.ts';
import { EVENTS, type EventName } from '../events.ts';
import { type Execution, fateOf, type Request, shown } from '../history.ts';
import { parseKeyId } from '../oracles/values.ts';
import type { ClientPlan, Plan } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Server } from '../server.ts';
import { Connection } from '../workload/connection.ts';
import { ALL_RIGHTS, accessTo, drawRules, forbids, mayDeny, type Rules, USER, wordsOf } from './acl-rules.ts';
import type { Companion } from './list.ts';
import { withSettings } from './servers.ts';

const LOG_IN = ['AUTH', USER, 'any'];
const DENIAL = /^-.*(NOPERM|ACL failure in script|insufficient ACL permissions).*/m;
/** These commands change the state of a connection, on which its later requests rely. */
const NEVER_DENIED = /^(MULTI|EXEC|SELECT|CLIENT)$/;
/** The command that waits in MULTI while the rules change. */
const QUEUED = ['SET', 'cache:queued{a}', 'value'];
const QUEUED_TIMEOUT_MS = 1000;

/** Rules that were sent to a server, or to the whole Raft group. */
interface Change {
  readonly rules: Rules;
  readonly sentSeq: number;
  /** From this sequence number on, the change has been applied or will never be. */
  settledSeq: number;
  isConfirmed: boolean;
}

/** One run of a handler. */
interface Call {
  readonly execution: Execution;
  readonly command: Command;
  readonly keys: readonly string[];
  /** True if the handler's session had the user. A blocked or forwarded request may have no such session. */
  readonly hasUser: boolean;
  /** When its batch took its latches or tickets. The batch is atomic, so a later change of the rules follows it. */
  readonly admittedSeq: number;
}

export class AclChanges implements Companion {
  static readonly actionsPerRound = 16;
  private readonly run: Run;
  private readonly changes = new Map<Server | null, Change[]>();
  private readonly calls: Call[] = [];
  private readonly names: string[];
  private actions = Promise.resolve();
  private checkedRequests = 0;

  constructor(run: Run) {
    this.run = run;
    const units = run.plan.rounds.flatMap(({ steps }) =>
      steps.flatMap((step) => (step.kind === 'send' ? step.units : step.kind === 'consume' ? [step.unit] : [])),
    );
    const names = [QUEUED, ...units.flatMap(({ commands, lines }) => [...commands, ...lines])].map(([name]) => name);
    this.names = names.flatMap((name) => (NEVER_DENIED.test(name) ? [] : (COMMANDS.byName(name)?.fullName ?? [])));
    run.probe.beforeHandler.push(({ session }, execution, command, keys) => {
      const { request } = execution;
      if (!isRestricted(request)) return;
      const admittedSeq = Math.min(run.overlaps.acquiredSeq ?? Infinity, execution.seq);
      this.calls.push({ execution, command, keys, hasUser: session?.user.name === USER, admittedSeq });
      // Each user has its own sessions of CLIENT ONCE, so a retry does not find that of an attempt after a failed AUTH.
      if (!request!.unit.isOnce || session?.user.name !== 'default') return;
      request!.mayRepeat = execution.isUnread = true;
      run.history.reach('a request under CLIENT ONCE may run twice: its AUTH has failed');
    });
  }

  static fits(): boolean {
    return true;
  }

  static prepare(plan: Plan): Plan {
    const logIn = (client: ClientPlan): ClientPlan => ({ ...client, greeting: [LOG_IN, ...client.greeting] });
    const clients = plan.clients.map((client, i) => (i === 0 ? client : logIn(client)));
    return withSettings({ ...plan, clients }, { user: [USER, ...wordsOf(ALL_RIGHTS)].join(' ') });
  }

  act(choice: SeededChoice): void {
    const rules = drawRules(choice, this.names);
    const server = choice.chance(0.5) ? this.run.topology.leader(choice) : choice.one(this.run.servers);
    const isInMulti = choice.chance(0.4);
    this.actions = this.actions.then(async () => {
      if (this.run.isUnderLoad) await (isInMulti ? this.changeInMulti(rules, server) : this.change(rules, server));
    });
  }

  async endRound(): Promise<void> {
    await this.actions;
  }

  check(): void {
    const { history } = this.run;
    for (const change of [...this.changes.values()].flat())
      change.settledSeq = Math.min(change.settledSeq, history.nextSeq());
    // The requests that follow a failed AUTH in a pipeline run as the default user. The client then reads no reply.
    const loggedIn = new Set([
      ...history.requests.flatMap(({ replies, endpoint }) => (replies === null ? [] : [endpoint])),
      // A request knows only the connection of its last attempt.
      ...this.calls.flatMap(({ execution: { request }, hasUser }) =>
        hasUser && request!.attempts === 1 ? [request!.endpoint] : [],
      ),
    ]);
    for (const call of this.calls.splice(0)) {
      const { attempts, endpoint } = call.execution.request!;
      if (call.hasUser || (attempts === 1 && loggedIn.has(endpoint))) this.checkCall(call);
      else history.reach('the ACL oracle omits a handler: its AUTH may have failed');
    }
    for (const request of history.requests.slice(this.checkedRequests)) this.checkReplies(request);
    this.checkedRequests = history.requests.length;
  }

  // ---- the operator

  /** A Raft group needs the command at one member. Other servers each have their own users. */
  private async change(rules: Rules, member: Server): Promise<void> {
    const { run } = this;
    const words = rules.exists ? ['SETUSER', USER, ...wordsOf(rules)] : ['DELUSER', USER];
    run.log.allow('a change of the users', ['other users than configured']);
    const send = async (server: Server): Promise<void> => {
      const change = { rules, sentSeq: run.history.nextSeq(), settledSeq: Infinity, isConfirmed: false };
      this.changesOf(server).push(change);
      const reply = await run.call(server, 'ACL', ...words);
      if (reply === null || reply instanceof ReplyError) return;
      change.settledSeq = run.history.nextSeq();
      change.isConfirmed = true;
    };
    await Promise.all((run.plan.topology === 'raft' ? [member] : run.servers).map(send));
  }

  /** Changes the rules between the last command of a transaction and its EXEC. */
  private async changeInMulti(rules: Rules, server: Server): Promise<void> {
    const { run } = this;
    const { history } = run;
    const replies: string[] = [];
    let wake = (): void => {};
    const onReply = (bytes: Buffer): void => {
      if (replies.push(String(bytes)) >= 3) wake();
    };
    const connection = new Connection(run, server.ip, { onReply, onClose: () => wake() });
    const exchange = (...commands: string[][]): Promise<void> =>
      new Promise((resolve) => {
        run.loop.after(QUEUED_TIMEOUT_MS, (wake = resolve));
        connection.send(commands);
      });
    await exchange(LOG_IN, ['MULTI'], QUEUED);
    const isQueued = replies.join('') === '+OK\r\n+OK\r\n+QUEUED\r\n';
    await this.change(rules, server);
    const sentSeq = history.nextSeq();
    if (isQueued && !connection.endpoint.isClosed) await exchange(['EXEC']);
    connection.close();
    history.note('operator', `gets for its transaction: ${shown(replies.join(''), 200)}`);
    const isDenied = isQueued && DENIAL.test(replies[3]);
    if (!isDenied && !(isQueued && replies[3] === '*1\r\n+OK\r\n')) return;
    const possible = this.rulesAt(server, isDenied && this.mayLag ? 0 : sentSeq, history.nextSeq());
    history.reach(`a command ${isDenied ? 'is denied' : 'runs'} after a change of its rules in MULTI`);
    if (!possible.some((one) => mayDeny(one, QUEUED) === isDenied))
      history.fail('ACL', `EXEC at ${server.name} gets ${shown(replies[3], 200)} under ${shownRules(possible)}`);
  }

  // ---- the oracle

  private changesOf(server: Server): Change[] {
    const owner = this.run.plan.topology === 'raft' ? null : server;
    if (!this.changes.has(owner))
      this.changes.set(owner, [{ rules: ALL_RIGHTS, sentSeq: 0, settledSeq: 0, isConfirmed: true }]);
    return this.changes.get(owner)!;
  }

  /** Returns the rules that may have been in force at some time in a range of sequence numbers. */
  private rulesAt(server: Server, fromSeq: number, toSeq: number): Rules[] {
    // Outside of a Raft group, a restart brings the configured rules back.
    const starts = (this.run.plan.topology === 'raft' ? [] : server.lives).map(({ periods: [{ fromSeq: seq }] }) => ({
      rules: ALL_RIGHTS,
      sentSeq: seq,
      settledSeq: seq,
      isConfirmed: true,
    }));
    const all = [...this.changesOf(server), ...starts];
    const isReplaced = ({ settledSeq }: Change): boolean =>
      all.some((later) => later.isConfirmed && later.sentSeq > settledSeq && later.settledSeq < fromSeq);
    return all.filter((one) => one.sentSeq <= toSeq && !isReplaced(one)).map(({ rules }) => rules);
  }

  /** A Raft member that is cut off, slow or restarting keeps its last known users (docs/guide/raft.md). */
  private get mayLag(): boolean {
    const { plan, history, servers } = this.run;
    const hasFault = history.events.keys().some((name) => name in EVENTS && EVENTS[name as EventName].isFault);
    return plan.topology === 'raft' && (hasFault || servers.some(({ lives }) => lives.length > 1));
  }

  private checkCall({ execution, command, keys, admittedSeq }: Call): void {
    const { history, twin } = this.run;
    const { request, life, seq, accesses, horizonMs } = execution;
    const { commands, lines } = request!.unit;
    const changed = [...accesses].filter(([, { before, after }]) => !twin.isSameCopy(before, after, horizonMs));
    // A member that can commit a change has applied all earlier changes of the users.
    const isCommitted =
      fateOf(execution) === 'lasts' && changed.some(([id]) => !history.findLoss(id, seq, seq)) && !execution.isStale;
    const isLagging = this.mayLag && !isCommitted;
    if (isLagging) history.reach('the ACL oracle allows earlier rules: a Raft member may lag');
    const possible = this.rulesAt(life.server, isLagging ? 0 : admittedSeq, seq);
    // With several lines, another line may have made the change, such as FLUSHDB. As in Redis, XREADGROUP and PFDEBUG
    // need only the permission to read their keys.
    const written =
      lines.length > 1 || ['xreadgroup', 'pfdebug'].includes(command.fullName)
        ? []
        : changed.map(([id]) => parseKeyId(id).key).filter((key) => keys.includes(key));
    const allows = (rules: Rules): boolean =>
      !forbids(rules, command, keys) &&
      !rules.deniedCommands.includes(commands[0][0].toLowerCase()) &&
      written.every((key) => accessTo(rules, key) === 'RW');
    if (!possible.includes(ALL_RIGHTS)) history.reach('a handler runs under restricted rules');
    if (!possible.some(allows))
      history.fail('ACL', `${command.fullName} of request #${request!.id} has run under ${shownRules(possible)}`);
    else if (!isLagging && possible.length > 1 && !this.rulesAt(life.server, seq, seq).some(allows))
      history.reach('the ACL oracle allows earlier rules: the batch had begun');
  }

  private checkReplies(request: Request): void {
    const { history, servers } = this.run;
    const { id, replies, unit, sentSeq, answeredSeq, executions } = request;
    const text = replies?.map((reply) => reply.toString('latin1')).join('') ?? '';
    const denial = DENIAL.exec(text)?.[0];
    // PUBLISH has no handler that the probe sees.
    const hasPublished = unit.commands[0][0] === 'PUBLISH' && text.startsWith(':');
    if (denial === undefined && !hasPublished) return;
    const possible = isRestricted(request)
      ? servers.flatMap((server) => this.rulesAt(server, this.mayLag ? 0 : sentSeq, answeredSeq))
      : [ALL_RIGHTS];
    const explains = (rules: Rules): boolean =>
      [...unit.commands, ...unit.lines].some((words) => mayDeny(rules, words)) === (denial !== undefined);
    if (denial !== undefined)
      history.reach(`${executions.some(({ hasBlocked }) => hasBlocked) ? 'a blocked' : 'a'} request is denied`);
    if (possible.some(explains)) return;
    const linked = executions.flatMap(({ accesses }) => [...accesses].filter(([, { isLinked }]) => isLinked));
    const protectsLink = (rules: Rules): boolean =>
      linked.some(([key]) => accessTo(rules, parseKeyId(key).key) !== 'RW');
    if (denial?.includes('compaction rule') && possible.some(protectsLink))
      history.reach('a write is denied because of a linked series');
    else history.fail('ACL', `request #${id} gets ${shown(denial ?? text, 200)} under ${shownRules(possible)}`);
  }
}

function isRestricted(request: Request | null): boolean {
  return request !== null && /^client (?!1$)/.test(request.client);
}

function shownRules(possible: readonly Rules[]): string {
  return [...new Set(possible)].map((rules) => (rules.exists ? wordsOf(rules).join(' ') : 'no user')).join(', or ');
}
