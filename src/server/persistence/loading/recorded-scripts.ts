/**
 * Runs scripts found in the AOF of a Redis server. Before version 7, Redis could write `EVAL` itself instead of the
 * script's effects, and `SCRIPT LOAD` for a later `EVALSHA`. Such a script is executed again under all latches.
 *
 * The script must have the same effects as on the original server. As in those Redis versions, unordered replies are
 * therefore sorted, and the random number generator starts from a fixed seed.
 */

import type { Command } from '../../../engine/api/command.ts';
import { type ServerContext, Session } from '../../../engine/api/session/session.ts';
import { DONE } from '../../../engine/api/session/verdict.ts';
import type { CallStatistics } from '../../../engine/dispatch/account/call-statistics.ts';
import { FIRST_ATTEMPT } from '../../../engine/dispatch/acquire/attempt.ts';
import type { GateFacts } from '../../../engine/dispatch/admit/gate.ts';
import { Scripts } from '../../../engine/dispatch/atomic/scripts.ts';
import { CompoundOperation } from '../../../engine/dispatch/run/compound-operation.ts';
import type { Executor } from '../../../engine/dispatch/run/executor.ts';
import { CompiledEngine, type EngineDeps } from '../../../engine/scripting/compiled-engine.ts';
import { type KnownCommand, OUTCOME, type ScriptHost } from '../../../engine/scripting/engine.ts';
import { ScriptRuntime } from '../../../engine/scripting/script-runtime.ts';
import type { Args } from '../../../resp/args.ts';
import { STAR } from '../../../resp/ascii.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { type ReplayError, replayErrorAt } from './replay-errors.ts';

/** Commands whose replies have no defined order. Redis before version 7 sorted these replies for scripts. */
const SORTED: ReadonlySet<string> = new Set(['sinter', 'sunion', 'sdiff', 'smembers', 'hkeys', 'hvals', 'keys']);

/** Gate inputs that admit every write, for use while data is being loaded. */
const OPEN_GATE: GateFacts = {
  stateBits: () => 0,
  overMemory: () => false,
  refuseGrowth: () => null,
  diskErrorText: () => '',
  stopsWritesAfterFailedSave: () => false,
};

export interface RecordedScriptsDeps {
  server: ServerContext;
  /** An executor that does not journal. */
  executor: Executor;
  engineParts: Omit<EngineDeps, 'host'>;
  calls: CallStatistics;
}

/** Reports each script that reaches its `return`, whose reply is then the script's own choice. */
class ReportingEngine extends CompiledEngine {
  returned = (): void => {};

  override run(...call: Parameters<CompiledEngine['run']>): number {
    const outcome = super.run(...call);
    if (outcome === OUTCOME.done) this.returned();
    return outcome;
  }
}

/** Runs the script records of a Redis append-only file during a load, with a script engine and a session of its own. */
export class RecordedScripts implements ScriptHost {
  private readonly executor: Executor;
  private readonly compound: CompoundOperation;
  private readonly scripts: Scripts;
  private readonly session: Session;
  /** The first error among the commands of the last script that Redis would not return, or else the latest error. */
  private commandError: ReplayError | null = null;
  private hasReturned = false;

  constructor({ server, executor, engineParts, calls }: RecordedScriptsDeps) {
    const returned = (): void => void (this.hasReturned = true);
    const runtime = new ScriptRuntime(
      server.scripting.store,
      () => Object.assign(new ReportingEngine({ ...engineParts, host: this }), { returned }),
      (text) => server.control.logAt('warning', text),
    );
    const own = { ...server, scripting: runtime };
    const counters = executor.ctx.counters;
    const compound = (this.compound = new CompoundOperation(executor));
    this.executor = executor;
    this.scripts = new Scripts({ server: own, executor, compound, runtime, facts: OPEN_GATE, counters, calls });
    this.session = new Session(own, 0);
    this.session.user = server.users.server;
    this.session.authenticated = true;
  }

  /** Runs EVAL, EVALSHA or FCALL. Returns false if a latch is busy; the caller must then retry. */
  run(command: Command, args: Args, db: number, reply: ReplyWriter, gateBits: number): boolean {
    const { compound, session, executor } = this;
    compound.collected.clear();
    for (let shard = 0; shard < executor.ctx.shards; shard++) compound.collected.add(shard);
    if (compound.latchCollected(reply, true, gateBits, FIRST_ATTEMPT) !== DONE) return false;
    session.db = db;
    this.commandError = null;
    this.hasReturned = false;
    const mark = reply.mark();
    executor.ctx.enter(session);
    this.scripts.runInside(session, command, args, reply);
    compound.end(reply, command, mark);
    executor.ctx.exit();
    return true;
  }

  /**
   * Returns the error of the script that has written `reply`, or null. A command that only Skein refuses is an error
   * even if the script has caught it. So is an exception of the script itself, which may come from a limit of Skein.
   */
  errorOf(reply: ReplyWriter): ReplayError | null {
    const { commandError } = this;
    if (commandError?.failsInRedis === false) return commandError;
    const error = replayErrorAt(reply, 0);
    if (error === null) return null;
    const isFromCommand = commandError !== null && error.text.startsWith(commandError.text);
    return { ...error, failsInRedis: error.failsInRedis || isFromCommand || this.hasReturned };
  }

  /** Runs SCRIPT LOAD or SCRIPT FLUSH. */
  runForSession(command: Command, args: Args, reply: ReplyWriter): void {
    command.session!(this.session, args, reply);
  }

  // ---- ScriptHost

  call(args: Args, reply: ReplyWriter): boolean {
    const command = this.session.server.commands.lookup(args);
    const name = command === null ? '' : command.fullName;
    const start = reply.pos;
    if (!this.scripts.call(args, reply)) return false;
    if (this.commandError?.failsInRedis !== false) this.commandError = replayErrorAt(reply, start) ?? this.commandError;
    if (SORTED.has(name) && !reply.isTruncated) sortBulkStrings(reply, start);
    return true;
  }

  /** Does nothing, because loaded records are not propagated to replicas. */
  selectSinks(): void {}

  makeFinal(): boolean {
    return this.scripts.makeFinal();
  }

  runsOn(): boolean {
    return this.scripts.runsOn();
  }

  log(level: number, text: string): void {
    this.scripts.log(level, text);
  }

  find(args: Args): KnownCommand | null {
    return this.scripts.find(args);
  }

  allows(args: Args): boolean | null {
    return this.scripts.allows(args);
  }
}

/** Sorts, in place, the RESP array of bulk strings that starts at `start` and extends to the end of `reply`. */
function sortBulkStrings(reply: ReplyWriter, start: number): void {
  const { buf, pos } = reply;
  const lineEnd = (at: number): number => buf.indexOf('\r\n', at, 'latin1') + 2;
  const first = lineEnd(start);
  const elements: Buffer[] = [];
  for (let at = first; buf[start] === STAR && at < pos;) {
    const textAt = lineEnd(at);
    const textEnd = textAt + Number(buf.toString('latin1', at + 1, textAt - 2));
    elements.push(Buffer.from(buf.subarray(textAt, textEnd)));
    at = textEnd + 2;
  }
  if (elements.length < 2) return;
  elements.sort(Buffer.compare);
  reply.rewind(start);
  reply.array(elements.length);
  for (const element of elements) reply.bulk(element, 0, element.length);
}
