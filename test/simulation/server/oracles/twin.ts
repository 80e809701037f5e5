/**
 * The first oracle. The twin is the simplest server: one shard, default thresholds, no batches, no files and no
 * faults. It runs each acknowledged request on the values that the real server had, at the same time. The replies and
 * the resulting values must be equal. That the real server had the right values is checked in key-histories.ts.
 */
import { inspect } from 'node:util';
import { COMMANDS } from '../../../../src/features/list.ts';
import { SHARD_F64 } from '../../../../src/storage/shard/shared-memory.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { decodeReply, type Reply } from '../../../support/reply-reader.ts';
import { InProcess } from '../../../unit/commands/in-process.ts';
import {
  type Execution,
  finalExecution,
  type History,
  hasAbortedExec,
  outcomeOf,
  REFUSAL,
  type Request,
  shown,
} from '../history.ts';
import { COMPARED } from '../report.ts';
import { COMMON_SETTINGS } from '../workload/settings.ts';
import { RUN_COMMANDS, RUNNER_LIBRARY } from '../workload/units.ts';
import { EPOCH_MS } from '../world/machine.ts';
import { exemptionOfQuery } from './queries.ts';
import { isValidReply, LOCAL_STREAM_FIELDS } from './replies.ts';
import {
  ABSENT,
  isServersOwn,
  keyId,
  type Meaning,
  parseKeyId,
  type State,
  type Value,
  type ValueReader,
} from './values.ts';

/** Commands whose result depends on chance, on the memory layout, or on state other than keys. */
const NOT_REPEATABLE = new RegExp(
  `^(${[
    'spop|randomkey|scan|object|memory|json\\.debug|dbsize|vsim|vlinks|vinfo',
    'eval\\w*|fcall\\w*|function|script|ft\\.(?!sug)\\w+|wait\\w*|s?publish',
    // The order of members with different scores is undefined.
    'z\\w*lex\\w*',
  ].join('|')})$`,
  'i',
);
/**
 * Trimming by whole nodes, ranges of members with different scores, a projection that is drawn at random, and an order
 * by weights, which may be equal.
 */
const NOT_REPEATABLE_OPTION = /^(~|bylex|reduce|by)$/i;
/** Errors of a cluster, and of a group with several regions. */
const OF_TOPOLOGY = /^-ERR .*(cluster|region|slot|DB index)/im;
const NO_FUNCTION = /^-ERR Function not found/m;
/** Ends with the 8 bytes of the cached cardinality, which PFCOUNT updates even on a replica, as in Redis. */
const HYPERLOGLOG_HEADER = /^(HYLL.\0{3}).{8}/s;
const NOTHING = 'nothing';

const decoded = (reply: string): Reply => decodeReply(Buffer.from(reply, 'latin1'));
const show = (value: unknown): string =>
  inspect(value, { depth: null, breakLength: Infinity, compact: true, maxArrayLength: null, maxStringLength: null });

export class Twin {
  private readonly server = new InProcess({ journalled: false, settings: COMMON_SETTINGS });
  private readonly resp3 = this.server.connect();
  private readonly reader = this.server.connect();

  constructor() {
    for (const session of [this.resp3, this.reader]) this.server.runAs(session, 'HELLO', 3);
    this.server.run('FUNCTION', 'LOAD', RUNNER_LIBRARY);
    this.server.run('SCRIPT', 'LOAD', RUN_COMMANDS);
  }

  /** Returns true if two values are equal, except for what has expired at `horizonMs`. */
  isSame(a: Value, b: Value, horizonMs: number): boolean {
    if (a === b) return true;
    const left = this.leftOf(a, horizonMs);
    return left === this.leftOf(b, horizonMs) && (left === NOTHING || a.expiresAt === b.expiresAt);
  }

  /** Works like `isSame` for values on different servers, whose HyperLogLogs may differ in their caches. */
  isSameCopy(a: Value, b: Value, horizonMs: number): boolean {
    if (this.isSame(a, b, horizonMs)) return true;
    const data = a.meaning?.withoutCache;
    return data !== undefined && data === b.meaning?.withoutCache && a.expiresAt === b.expiresAt;
  }

  /** Describes what is left of a value at a Unix time. */
  visibleAt(value: Value, nowMs: number): string {
    const left = this.leftOf(value, nowMs);
    return left === NOTHING || value.expiresAt === Infinity ? left : `${left} until ${value.expiresAt}`;
  }

  /** Checks an acknowledged request. `seesAllKeys` is false if the server holds only some of the slots. */
  check(request: Request, history: History, values: ValueReader, seesAllKeys: boolean): void {
    const execution = finalExecution(request);
    const { unit } = request;
    const outcome = outcomeOf(request);
    if (outcome !== 'acknowledged') return history.reach(`the twin omits a request: its outcome is ${outcome}`);
    const text = request.replies![unit.resultAt].toString('latin1');
    const exemption = exemptionOf(request, text, history, seesAllKeys);
    history.reach(exemption === null ? COMPARED : `the twin omits a request: ${exemption}`);
    if (exemption !== null) return;
    if (execution === undefined) return this.checkWithoutExecution(request, text, history);
    const expected = this.run(request, execution);
    const keys = [...execution.accesses.keys()];
    const fail = (text: string): void => {
      if (this.hasFoundEmptyHash(execution)) return history.reach('the twin excuses a difference: an empty hash');
      history.fail('twin', `request #${request.id}: ${text}`, keys);
    };
    const results = values.readAll(this.server.access.spaces);
    if (expected !== null && !this.isValid(request, text, expected, execution.serverMs, results))
      return fail(`the reply is ${shown(text, 600)}, but the twin's is ${shown(expected, 600)}`);
    for (const id of new Set([...keys, ...results.keys()])) {
      const [have, want] = [execution.accesses.get(id)?.after ?? ABSENT, results.get(id) ?? ABSENT];
      if (isServersOwn(id) || this.isSame(have, want, execution.serverMs)) continue;
      const [had, wanted] = [have, want].map((value) => this.visibleAt(value, execution.serverMs).slice(0, 600));
      return fail(`${id} became ${had}, but the twin's became ${wanted}`);
    }
  }

  /** Returns true if the reply to a request agrees with the twin's. `results` are the values that the twin has left. */
  private isValid({ unit, db }: Request, real: string, expected: string, nowMs: number, results: State): boolean {
    if (real === expected) return true;
    const isList = unit.commands[unit.resultAt] !== unit.lines[0];
    return isValidReply(decoded(real), decoded(expected), unit.lines, isList, {
      isSamePayload: (a, b) =>
        this.isSame({ payload: a, expiresAt: Infinity }, { payload: b, expiresAt: Infinity }, nowMs),
      read: ([name, key, ...rest]) => {
        const value = results.get(keyId(db, key)) ?? ABSENT;
        this.reset();
        if (value !== ABSENT) this.restore('0/key', value, Infinity);
        return this.call(name, 'key', ...rest);
      },
    });
  }

  /** Works like `visibleAt`, without the key's own expiry time. */
  private leftOf(value: Value, nowMs: number): string {
    if (value === ABSENT || value.expiresAt <= nowMs) return NOTHING;
    const { text, fields } = (value.meaning ??= this.meaningOf(value));
    if (fields === undefined || fields.every(([, expiresAt]) => expiresAt > nowMs)) return text;
    const left = fields.filter(([, expiresAt]) => expiresAt > nowMs);
    return left.length === 0 ? NOTHING : hashText(left);
  }

  /** As in Redis, a hash exists until its last expired field is deleted, which may take several commands. */
  private hasFoundEmptyHash({ accesses, serverMs }: Execution): boolean {
    return [...accesses.values()].some(
      ({ before }) => before !== ABSENT && before.expiresAt > serverMs && this.leftOf(before, serverMs) === NOTHING,
    );
  }

  /** If no handler has run, the reply must be an error that the twin sends too, whatever the data is. */
  private checkWithoutExecution(request: Request, text: string, history: History): void {
    const expected = this.run(request, { accesses: new Map(), serverMs: EPOCH_MS });
    if (expected === null || this.isValid(request, text, expected, EPOCH_MS, new Map())) return;
    const reply = `the reply is ${shown(text, 600)}, but the twin's is ${shown(expected, 600)}`;
    history.fail('twin', `request #${request.id} has not run: ${reply}`);
  }

  /** Runs a request on the values that it found. Returns its reply, or null if the twin blocks. */
  private run(
    { unit, db, resp }: Request,
    { accesses, serverMs }: Pick<Execution, 'accesses' | 'serverMs'>,
  ): string | null {
    const { server } = this;
    this.reset();
    for (const [id, { before }] of accesses) if (before !== ABSENT) this.restore(id, before, before.expiresAt);
    const session = resp === 3 ? this.resp3 : server.session;
    server.nowMs = serverMs;
    session.db = db;
    // In a transaction, a blocking command replies at once.
    const blocks = unit.commands.length === 1 && commandOf(unit.commands[0])?.spec.flags.includes('blocking') === true;
    const commands = blocks ? [['MULTI'], ...unit.commands, ['EXEC']] : unit.commands.slice(0, unit.resultAt + 1);
    const reply = commands
      .filter(([name]) => name !== 'CLIENT')
      .map((words) => server.runAs(session, ...words))
      .at(-1)!;
    if (unit.commands[0][0] === 'WATCH') server.runAs(session, 'UNWATCH');
    return blocks ? (reply.startsWith('*1\r\n') ? reply.slice(4) : null) : reply;
  }

  /** Empties the twin, and sets its time to the beginning, so that nothing has expired. */
  private reset(): void {
    const { server } = this;
    server.run('FLUSHALL', 'SYNC');
    while (server.access.spaces[0].hasDropped) server.access.spaces[0].freeDropped(1e6);
    server.nowMs = server.access.headers[0].f64[SHARD_F64.newestMs] = 1;
  }

  private restore(id: string, { payload }: Value, expiresAt: number): void {
    const { db, key } = parseKeyId(id);
    this.server.session.db = db;
    const reply = this.server.run('RESTORE', key, expiresAt === Infinity ? 0 : expiresAt, payload, 'ABSTTL', 'REPLACE');
    if (reply !== '+OK\r\n') throw new Error(`the DUMP of ${id} cannot be restored: ${reply}${shown(payload, 400)}`);
  }

  /** Runs a command in database 0. */
  private readonly call: Call = (...words) => decoded(this.server.runAs(this.reader, ...words));

  private meaningOf(value: Value): Meaning {
    const call = this.call;
    this.reset();
    this.restore('0/key', value, Infinity);
    const type = String(call('TYPE', 'key'));
    if (type === 'hash') {
      const pairs = [...(call('HGETALL', 'key') as Map<string, string>)].sort(([a], [b]) => (a < b ? -1 : 1));
      const times = call(
        'HPEXPIRETIME',
        'key',
        'FIELDS',
        String(pairs.length),
        ...pairs.map(([name]) => name),
      ) as number[];
      const fields = pairs.map(
        (pair, i) => [JSON.stringify([...pair, times[i]]), times[i] < 0 ? Infinity : times[i]] as const,
      );
      return { text: hashText(fields), fields: times.some((time) => time >= 0) ? fields : undefined };
    }
    if (type === 'string') {
      const text = call('GET', 'key') as string;
      const withoutCache = HYPERLOGLOG_HEADER.test(text) ? text.replace(HYPERLOGLOG_HEADER, '$1') : undefined;
      return { text: `string ${JSON.stringify(text)}`, withoutCache };
    }
    return { text: `${type} ${(READERS[type] ?? readDigest)(call)}` };
  }
}

type Call = (...words: Words) => Reply;

const hashText = (fields: NonNullable<Meaning['fields']>): string => `hash ${fields.map(([text]) => text)}`;

const readDigest = (call: Call): string => String(call('DEBUG', 'DIGEST-VALUE', 'key'));

const READERS: Readonly<Record<string, (call: Call) => string>> = {
  list: (call) => JSON.stringify(call('LRANGE', 'key', '0', '-1')),
  set: (call) => JSON.stringify((call('SMEMBERS', 'key') as string[]).sort()),
  // As in Redis, the compact encoding stores the score -0 as 0. As text, both are 0.
  zset: (call) => JSON.stringify(String(call('ZRANGE', 'key', '0', '-1', 'WITHSCORES'))),
  stream: (call) => show(withoutLocalFields(call('XINFO', 'STREAM', 'key', 'FULL', 'COUNT', '0'))),
  'ReJSON-RL': (call) => String(call('JSON.GET', 'key')),
};

function withoutLocalFields(reply: Reply): unknown {
  if (Array.isArray(reply)) return reply.map(withoutLocalFields);
  if (!(reply instanceof Map)) return reply;
  const kept = [...reply].filter(([name]) => !LOCAL_STREAM_FIELDS.test(String(name)));
  return Object.fromEntries(kept.map(([name, value]) => [name, withoutLocalFields(value)]));
}

/** Returns the reason why the twin cannot repeat an acknowledged request, or null. */
export function exemptionOf(request: Request, reply: string, history: History, seesAllKeys: boolean): string | null {
  const { unit } = request;
  if (unit.hasOwnRules) return 'it has rules of its own';
  if (!unit.lines.every((words) => isRepeatable(words, seesAllKeys))) return 'it is not repeatable';
  const ofQuery = exemptionOfQuery(finalExecution(request));
  if (ofQuery !== undefined) return ofQuery;
  // refusals.ts checks the causes of these two.
  if (REFUSAL.test(reply)) return 'a part was refused';
  if (hasAbortedExec(request)) return 'it was aborted';
  if (!seesAllKeys && OF_TOPOLOGY.test(reply)) return 'the topology forbids it';
  if (NO_FUNCTION.test(reply) && mayLackLibrary(request, history)) return 'its server may lack the library';
  return history.events.has('refused buffers') && /^-ERR .*not enough memory/.test(reply)
    ? 'a buffer was refused'
    : null;
}

/** Returns false if the server of a request has acknowledged FUNCTION LOAD before, and nothing can have undone it. */
function mayLackLibrary({ sentSeq, answeredSeq, endpoint }: Request, { requests, firstEventSeq }: History): boolean {
  const hasLoaded = (other: Request): boolean =>
    other.unit.commands[0].at(-1) === RUNNER_LIBRARY &&
    other.answeredSeq < sentSeq &&
    other.endpoint?.peer.machine === endpoint?.peer.machine &&
    outcomeOf(other) === 'acknowledged';
  const removes = ({ unit }: Request): boolean =>
    unit.lines.some(([name, action]) => /^FUNCTION (FLUSH|DELETE|RESTORE)$/i.test(`${name} ${action}`));
  return firstEventSeq < answeredSeq || !requests.some(hasLoaded) || requests.some(removes);
}

function commandOf([name]: Words) {
  return COMMANDS.byName(name);
}

function isRepeatable(words: Words, seesAllKeys: boolean): boolean {
  if (NOT_REPEATABLE.test(words[0]) || words.some((word) => NOT_REPEATABLE_OPTION.test(word))) return false;
  return seesAllKeys || words[0] === 'SELECT' || commandOf(words)?.spec.keys.length !== 0;
}
