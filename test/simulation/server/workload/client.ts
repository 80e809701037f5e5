/** An application's client: it pipelines, follows redirects, times out, reconnects and leaves. */
import { TOO_MANY } from '../../../../src/server/net/refused-connections.ts';
import { slotOf } from '../../../../src/storage/keyspace/slot.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { decodeReply, type ReplyPush } from '../../../support/reply-reader.ts';
import { outcomeOf, type Request, shown, shownCommands } from '../history.ts';
import { checkDisconnection } from '../oracles/disconnections.ts';
import { blocksForLong } from '../oracles/requests.ts';
import { isServersOwn, keyId } from '../oracles/values.ts';
import { recordWait } from '../oracles/waits.ts';
import type { ClientPlan, Departure, Unit } from '../plan.ts';
import type { Run } from '../run.ts';
import { Connection } from './connection.ts';
import { CHANNEL } from './units.ts';

const MAX_ATTEMPTS = 4;
const RETRY_MS = 150;
const POLL_MS = 25;
/** A client that waits for its server sends nothing behind a request that is unanswered for this long. */
const STALL_MS = 60;

/** One transmission of a request. */
interface Attempt {
  readonly request: Request;
  /** The unit's commands with their unique spelling. */
  readonly commands: readonly Words[];
  readonly number: number;
  /** The number of leading replies that are not the unit's. */
  skipped: number;
  readonly replies: Buffer[];
  readonly cancelTimeout: () => void;
}

export class Client {
  readonly name: string;
  readonly plan: ClientPlan;
  private readonly run: Run;
  private readonly links = new Map<string, Link>();
  /** The servers of the slots, as far as redirects have named them. */
  private readonly slots = new Map<number, string>();
  /** Makes the client try another server after it has lost a connection. */
  private failures = 0;
  /** The links that are half closed, and still wait for replies. */
  private readonly ending = new Set<Link>();
  /** The units that wait for a server that answers. */
  private readonly held: Unit[] = [];

  constructor(run: Run, name: string, plan: ClientPlan) {
    this.run = run;
    this.name = name;
    this.plan = plan;
  }

  /** The oldest unanswered request of each connection. */
  get waiting(): Request[] {
    return [...this.links.values(), ...this.ending].flatMap(({ attempts }) => attempts[0]?.request ?? []);
  }

  /** Sends units now, or when their server answers again. */
  async submit(units: readonly Unit[]): Promise<void> {
    const { run, held } = this;
    if (held.push(...units) > units.length) return;
    const flush = (): void => void this.send(held.splice(0));
    while (this.plan.waitsForServer && !this.isReadyFor(held[0])) {
      await run.sleep(POLL_MS);
      if (!run.isUnderLoad) return run.afterSettling(flush);
    }
    flush();
  }

  isEnding(link: Link): boolean {
    return this.ending.has(link);
  }

  /** Sends units in one write. Returns their requests. */
  send(units: readonly Unit[]): Request[] {
    const { history, probe } = this.run;
    const requests: Request[] = [];
    for (const unit of units) {
      const request = history.addRequest(this.name, unit, this.plan.db, this.plan.resp);
      request.acceptsStale = this.plan.prefersReplica;
      const names = unit.lines.map((line, index) => probe.spell(request, index, line));
      if (names.includes(null)) continue;
      const commands = unit.commands.map((words) => [...words]);
      for (const [index, [command, word]] of unit.names.entries()) commands[command][word] = names[index]!;
      this.transmit(request, commands, 1, this.serverFor(unit));
      requests.push(request);
    }
    for (const link of this.links.values()) link.flush();
    return requests;
  }

  /** Sends a blocking pop whenever none is waiting, until the load ends. */
  consume(unit: Unit): void {
    const { run } = this;
    if (!run.isUnderLoad) return;
    if (this.waiting.length === 0 && this.isReadyFor(unit)) this.send([unit]);
    run.loop.after(POLL_MS, () => this.consume(unit));
  }

  leave(how: Departure): void {
    if (this.links.size > 0) this.run.history.note(this.name, `leaves: ${how}`, 'data');
    for (const link of [...this.links.values(), ...(how === 'half-close' ? [] : this.ending)]) {
      link.connection.close(how);
      if (how === 'half-close') this.ending.add(link);
      else this.drop(link, true);
    }
    this.links.clear();
  }

  /** Reads no replies for a while. */
  stall(ms: number): void {
    this.run.history.note(this.name, `does not read for ${ms} ms`, 'data');
    for (const { connection } of this.links.values()) connection.stall(ms);
  }

  /** Returns true if a unit would probably be answered. Otherwise the client turns to another server or connection. */
  private isReadyFor(unit: Unit): boolean {
    const { servers, scheduler, plan } = this.run;
    const ip = this.serverFor(unit);
    const server = servers.find((one) => one.ip === ip);
    const needsMaster = plan.topology === 'replicas' && !this.plan.prefersReplica;
    if (!server?.isServing || (needsMaster && server.life.acceptor!.stream.follows)) {
      this.failures++;
      this.slots.clear();
      return false;
    }
    const oldest = this.links.get(ip)?.attempts[0]?.request;
    if (oldest === undefined || scheduler.nowMs < oldest.sentMs + STALL_MS) return true;
    if (blocksForLong(oldest)) this.leave('close');
    return false;
  }

  private serverFor({ key }: Unit): string {
    const known = key === undefined ? undefined : this.slots.get(slotOfKey(key));
    return known ?? this.run.topology.entryFor(this.plan, this.failures).ip;
  }

  private transmit(request: Request, commands: readonly Words[], number: number, ip: string, asks = false): void {
    const { run } = this;
    if (!this.links.has(ip)) this.links.set(ip, new Link(run, this, ip));
    const link = this.links.get(ip)!;
    const cancelTimeout = run.loop.after(this.plan.timeoutMs, () => {
      run.history.note(this.name, `times out at #${request.id}`, 'data');
      link.connection.close();
      this.drop(link, true);
    });
    request.endpoint = link.connection.endpoint;
    request.attempts = number;
    request.isAsked = asks;
    if (request.unit.commands[0][0] === 'WATCH') link.watches.push(request);
    if (request.unit.commands.at(-1)![0] === 'EXEC') request.watches.push(...link.watches.splice(0));
    run.history.note(
      this.name,
      () => `sends #${request.id} to ${run.nameOf(ip)}: ${shownCommands(request.unit.commands)}`,
      'data',
    );
    link.attempts.push({ request, commands, number, skipped: Number(asks), replies: [], cancelTimeout });
    link.unsent.push(...(asks ? [['ASKING']] : []), ...commands);
  }

  /** Forgets a connection that has ended. Only units under CLIENT ONCE are sent again. */
  drop(link: Link, hasLeft: boolean): void {
    const { run } = this;
    if (this.links.get(link.ip) === link) this.links.delete(link.ip);
    this.ending.delete(link);
    this.slots.clear();
    this.failures++;
    if (!hasLeft) run.history.note(this.name, `loses its connection to ${run.nameOf(link.ip)}`, 'data');
    for (const attempt of link.attempts.splice(0)) {
      attempt.cancelTimeout();
      run.history.reach(`a request has no reply: ${hasLeft ? 'its client has left' : 'its connection is lost'}`);
      if (attempt.request.unit.isOnce)
        run.loop.after(RETRY_MS, () => run.isUnderLoad && this.retry(attempt, this.serverFor(attempt.request.unit)));
    }
  }

  private retry({ request, commands, number }: Attempt, ip: string, asks = false): boolean {
    if (number === MAX_ATTEMPTS) return false;
    this.transmit(request, commands, number + 1, ip, asks);
    this.links.get(ip)!.flush();
    return true;
  }

  complete(attempt: Attempt): void {
    const { request, replies } = attempt;
    const { history, scheduler } = this.run;
    attempt.cancelTimeout();
    const results = request.unit.hasOwnRules ? replies : [replies[request.unit.resultAt]];
    const text = () => results.map((reply) => shown(reply.toString('latin1'), 200)).join('; ');
    history.note(this.name, () => `gets for #${request.id}: ${text()}`, 'data');
    request.replies = replies;
    const redirect = replies
      .map((reply) => /^-(MOVED|ASK) (\d+) (\S+):/.exec(reply.toString('latin1', 0, 50)))
      .find(Boolean);
    if (redirect && outcomeOf(request) === 'refused') {
      const [, kind, slot, ip] = redirect;
      if (kind === 'MOVED') this.slots.set(Number(slot), ip);
      if (this.retry(attempt, ip, kind === 'ASK')) return void (request.replies = null);
    }
    // An earlier attempt may have run.
    if (attempt.number > 1 && request.unit.isOnce && outcomeOf(request) === 'refused')
      return void (request.replies = null);
    request.answeredSeq = history.nextSeq();
    request.answeredMs = scheduler.nowMs;
    recordWait(this.run, request);
    this.run.onReply();
  }
}

/** A connection, and the requests that wait for its replies. */
class Link {
  readonly ip: string;
  readonly connection: Connection;
  readonly attempts: Attempt[] = [];
  readonly unsent: Words[];
  /** The WATCH requests that no transaction has followed. */
  readonly watches: Request[] = [];
  private readonly run: Run;
  private readonly client: Client;
  private readonly openedSeq: number;
  private greetingsLeft: number;
  private readonly messages = new Set<string>();
  /** The number of `new` events for each key. */
  private readonly creations = new Map<string, number>();

  constructor(run: Run, client: Client, ip: string) {
    const { resp, db, greeting, prefersReplica } = client.plan;
    this.run = run;
    this.client = client;
    this.ip = ip;
    this.openedSeq = run.history.nextSeq();
    this.unsent = [['HELLO', String(resp)], ['SELECT', String(db)], ...greeting];
    if (prefersReplica && ['raft', 'cluster'].includes(run.plan.topology)) this.unsent.push(['READONLY']);
    this.greetingsLeft = this.unsent.length;
    this.connection = new Connection(run, ip, this);
  }

  flush(): void {
    if (this.unsent.length > 0) this.connection.send(this.unsent.splice(0));
  }

  onReply(bytes: Buffer): void {
    if (this.greetingsLeft > 0) {
      this.greetingsLeft--;
      if (bytes[0] === 0x2d) this.giveUp();
      return;
    }
    const [attempt] = this.attempts;
    if (attempt === undefined && this.isRefusedSubscription(bytes)) return this.giveUp();
    if (attempt === undefined)
      return this.run.history.fail(
        'protocol',
        `${this.client.name} got a reply to nothing: ${shown(String(bytes), 200)}`,
      );
    if (attempt.skipped-- > 0) return;
    if (attempt.replies.push(bytes) < attempt.commands.length) return;
    this.client.complete(this.attempts.shift()!);
    // The later requests of the connection would see old values.
    if (attempt.commands.at(-1)!.join(' ') === 'CLIENT SNAPSHOT OFF' && bytes.includes('-OOM')) this.giveUp();
  }

  /** Pub/sub delivers at most once. */
  onPush(bytes: Buffer): void {
    const [kind, channel, text, ...rest] = (decodeReply(bytes) as ReplyPush).items as string[];
    if (kind.endsWith('subscribe')) this.greetingsLeft--;
    if (kind === 'pmessage' && /^__keyevent@\d+__:new$/.test(text)) this.countCreation(rest[0]);
    if (kind !== 'message' || channel !== CHANNEL) return;
    if (this.messages.has(text)) this.run.history.fail('pub/sub', `${this.client.name} got the message ${text} twice`);
    this.messages.add(text);
  }

  /** A command creates a key at most once, and so does each move of its slot. */
  private countCreation(key: string): void {
    const count = (this.creations.get(key) ?? 0) + 1;
    this.creations.set(key, count);
    const { plan, history, plannedMoves } = this.run;
    const moves = plan.topology === 'cluster' ? (history.events.get('change the shape') ?? 0) + plannedMoves : 0;
    if (count > (this.run.probe.writes.get(key) ?? Infinity) + moves && !isServersOwn(keyId(0, key)))
      this.run.history.fail(
        'pub/sub',
        `${this.client.name} got the event "new" for ${key} more often than it was written`,
      );
  }

  onClose(): void {
    if (this.attempts.length > 0 && !this.client.isEnding(this))
      checkDisconnection(this.run, this.ip, this.openedSeq, this.attempts[0].request);
    this.client.drop(this, false);
  }

  /** A Raft member tells a subscriber why it closes the connection, if the leader has no memory for the link. */
  private isRefusedSubscription(reply: Buffer): boolean {
    const { plan, servers } = this.run;
    return (
      plan.topology === 'raft' &&
      this.client.plan.greeting.some(([name]) => name.endsWith('SUBSCRIBE')) &&
      servers.some(({ life }) => life.hadMemoryError) &&
      (reply.includes(TOO_MANY) || reply.includes('-OOM'))
    );
  }

  /** Closes a connection whose state is not the one that the application has asked for. */
  private giveUp(): void {
    this.connection.close();
    this.client.drop(this, false);
  }
}

export function slotOfKey(key: string): number {
  return slotOf(Buffer.from(key, 'latin1'), 0, key.length);
}
