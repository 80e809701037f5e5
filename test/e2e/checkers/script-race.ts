/**
 * These clients run transactions of list appends and reads as scripts: with declared or undeclared keys, as functions,
 * inside MULTI, and with errors halfway. Plain transactions run alongside them.
 *
 * Keys are replaced after some appends, so that a history can be long while its lists stay short.
 */
import { createHash } from 'node:crypto';
import { decodeReply, type Reply, ReplyError } from '../../support/reply-reader.ts';
import { type Command, ConnectionLost, type RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { dice } from './concurrent-clients.ts';
import type { Append, ListTransaction, Read } from './list-append.ts';
import { commandOf, plannedOperations, type Roll, watchedTransaction, withReply } from './list-append-clients.ts';

export interface ScriptRace {
  readonly clients: number;
  /** Total number of transactions across all clients. */
  readonly transactions: number;
  /** Number of lists in use at any time. */
  readonly lists: number;
  readonly prefix: string;
  readonly seed: number;
}

/** A list is replaced after this many planned appends. */
const APPENDS_PER_LIST = 40;

/**
 * ARGV holds triples of operation, key and value. `end` aborts the script with an error and keeps its earlier writes.
 * `stumble` causes an error that the script catches.
 */
const BODY = `
local function run(args)
  local seen = {}
  for i = 1, #args, 3 do
    local what, key, value = args[i], args[i + 1], args[i + 2]
    if what == 'append' then redis.call('RPUSH', key, value)
    elseif what == 'read' then seen[#seen + 1] = redis.call('LRANGE', key, 0, -1)
    elseif what == 'stumble' then redis.pcall('LSET', key, 1000000, value)
    else error('on purpose') end
  end
  return seen
end`;
const LIBRARY = `#!lua name=race
${BODY}
redis.register_function('declares', function(keys, args) return run(args) end)
redis.register_function('reaches', function(keys, args) return run(args) end)`;
const DECLARES = `${BODY} -- declares\nreturn run(ARGV)`;
const DECLARES_SHA = createHash('sha1').update(DECLARES).digest('hex');
const REACHES = `${BODY} -- reaches\nreturn run(ARGV)`;
let scripts = 0;
/** Returns a script that no worker has seen, so the worker discovers its undeclared keys only while running it. */
const fresh = () => `${BODY} -- ${scripts++}\nreturn run(ARGV)`;

/** Tracks the lists in use, and replaces those that have had enough appends. */
class Lists {
  readonly keys: string[];
  private readonly prefix: string;
  private readonly appends = new Map<string, number>();
  private made = 0;

  constructor(prefix: string, count: number) {
    this.prefix = prefix;
    this.keys = Array.from({ length: count }, () => this.next());
  }

  private next(): string {
    return `${this.prefix}:${this.made++}`;
  }

  note(planned: readonly (Append | Read)[]): void {
    for (const { kind, key } of planned) {
      if (kind !== 'append') continue;
      const count = (this.appends.get(key) ?? 0) + 1;
      this.appends.set(key, count);
      const at = this.keys.indexOf(key);
      if (count >= APPENDS_PER_LIST && at >= 0) this.keys[at] = this.next();
    }
  }
}

/** Runs the race; appended values begin with the client's number. */
export async function scriptRace(server: ServerProcess, plan: ScriptRace): Promise<ListTransaction[]> {
  const history: ListTransaction[] = [];
  const lists = new Lists(plan.prefix, plan.lists);
  const first = await server.connect();
  await first.must('FUNCTION', 'LOAD', 'REPLACE', LIBRARY);
  await first.must('SCRIPT', 'LOAD', DECLARES);
  first.close();
  let left = plan.transactions;
  await Promise.all(
    Array.from({ length: plan.clients }, async (_, client) => {
      const connection = await server.connect();
      const roll = dice(plan.seed * 1000 + client);
      for (let values = 0; left > 0 && !connection.isLost; left--) {
        const planned = plannedOperations(roll, lists.keys, () => `${client}.${values++}`);
        lists.note(planned);
        history.push(await oneTransaction(connection, client, roll, planned));
      }
      connection.close();
    }),
  );
  return history;
}

function oneTransaction(
  connection: RespClient,
  client: number,
  roll: Roll,
  planned: readonly (Append | Read)[],
): Promise<ListTransaction> {
  const kind = roll(10);
  if (kind < 2) return watchedTransaction(connection, client, planned, [], 'EXEC');
  if (kind < 4) return inMulti(connection, client, roll, planned);
  return scripted(connection, client, roll, planned);
}

function words(planned: readonly (Append | Read)[], stumbleAt: number, endAt: number): string[] {
  return planned.flatMap((op, i) => [
    ...(i === stumbleAt ? ['stumble', op.key, 'x'] : []),
    ...(i === endAt ? ['end', '', ''] : []),
    ...(op.kind === 'append' ? ['append', op.key, op.value] : ['read', op.key, '']),
  ]);
}

/** Picks a random way to invoke the script: EVAL, EVALSHA or FCALL, with all, one or none of its keys declared. */
function callOf(roll: Roll, planned: readonly (Append | Read)[], args: readonly string[]): Command {
  const keys = [...new Set(planned.map(({ key }) => key))];
  const declared = [keys.length, ...keys];
  const calls: Command[] = [
    ['EVAL', DECLARES, ...declared, ...args],
    ['EVALSHA', DECLARES_SHA, ...declared, ...args],
    ['EVAL', REACHES, 0, ...args],
    ['EVAL', fresh(), 0, ...args],
    ['EVAL', fresh(), 1, keys[0], ...args],
    ['FCALL', 'declares', ...declared, ...args],
    ['FCALL', 'reaches', 1, keys[0], ...args],
  ];
  return calls[roll(calls.length)];
}

async function scripted(
  connection: RespClient,
  client: number,
  roll: Roll,
  planned: readonly (Append | Read)[],
): Promise<ListTransaction> {
  const endAt = roll(6) === 0 ? roll(planned.length) : -1;
  const stumbleAt = roll(4) === 0 ? roll(planned.length) : -1;
  const call = callOf(roll, planned, words(planned, stumbleAt, endAt));
  const callMs = performance.now();
  try {
    const reply = await connection.call(...call);
    const returnMs = performance.now();
    const operations = endAt < 0 ? withReads(planned, reply) : beforeTheEnd(planned.slice(0, endAt), reply);
    return { client, callMs, returnMs, outcome: 'ok', operations };
  } catch (error) {
    return unknown(error, client, callMs, planned);
  }
}

/** Records an unknown outcome after a lost connection. */
function unknown(error: unknown, client: number, callMs: number, planned: readonly (Append | Read)[]): ListTransaction {
  if (!(error instanceof ConnectionLost)) throw error;
  return { client, callMs, returnMs: Infinity, outcome: 'info', operations: planned };
}

function withReads(planned: readonly (Append | Read)[], reply: Reply): (Append | Read)[] {
  if (reply instanceof ReplyError) throw reply;
  if (!Array.isArray(reply)) throw new Error(`a script answered ${String(reply)}`);
  let reads = 0;
  return planned.map((op) => (op.kind === 'append' ? op : withReply(op, reply[reads++])));
}

/** Keeps only the appends: a script's writes before an error persist, but the client never sees its reads. */
function beforeTheEnd(planned: readonly (Append | Read)[], reply: Reply): Append[] {
  if (!(reply instanceof ReplyError) || !reply.message.includes('on purpose')) {
    throw new Error(`a script that fails on purpose answered ${String(reply)}`);
  }
  return planned.filter((op) => op.kind === 'append');
}

/** Runs the planned operations in one MULTI/EXEC, partly as plain commands and partly in a script. */
async function inMulti(
  connection: RespClient,
  client: number,
  roll: Roll,
  planned: readonly (Append | Read)[],
): Promise<ListTransaction> {
  const plain = planned.slice(0, roll(planned.length));
  const inScript = planned.slice(plain.length);
  const callMs = performance.now();
  const replies = connection.pipelineEach([
    ['MULTI'],
    ...plain.map(commandOf),
    callOf(roll, inScript, words(inScript, -1, -1)),
    ['EXEC'],
  ]);
  try {
    const results = decodeReply(await replies[replies.length - 1]);
    if (!Array.isArray(results)) throw new Error(`EXEC answered ${String(results)}`);
    const operations = [
      ...plain.map((op, i) => withReply(op, results[i])),
      ...withReads(inScript, results[plain.length]),
    ];
    return { client, callMs, returnMs: performance.now(), outcome: 'ok', operations };
  } catch (error) {
    return unknown(error, client, callMs, planned);
  }
}

// ---- the bank

/** Moves money between two accounts without overdrawing, with a caught error in between. */
const TRANSFER = `
local from, to, sum = ARGV[1], ARGV[2], tonumber(ARGV[3])
if tonumber(redis.call('GET', from)) < sum then return redis.error_reply('POOR there is not enough') end
redis.call('DECRBY', from, sum)
redis.pcall('LPUSH', from, 'no list')
return redis.call('INCRBY', to, sum)`;
const TOTAL = `
local sum, least = 0, 1e9
for i = 1, #ARGV do
  local has = tonumber(redis.call('GET', ARGV[i]))
  sum = sum + has
  if has < least then least = has end
end
return {sum, least}`;

export interface Statement {
  readonly sum: number;
  /** The lowest balance of any account. */
  readonly min: number;
}

export interface Bank {
  readonly clients: number;
  /** Total number of transactions across all clients. */
  readonly transactions: number;
  readonly accounts: readonly string[];
  readonly seed: number;
}

/** Runs clients that transfer money with scripts and read the total. Returns what each reader saw. */
export async function scriptBank(server: ServerProcess, plan: Bank): Promise<Statement[]> {
  const statements: Statement[] = [];
  let left = plan.transactions;
  await Promise.all(
    Array.from({ length: plan.clients }, async (_, client) => {
      const connection = await server.connect();
      const roll = dice(plan.seed * 1000 + client);
      for (; left > 0; left--) {
        if (roll(3) === 0) statements.push(await statement(connection, roll, plan.accounts));
        else await transfer(connection, roll, plan.accounts);
      }
      connection.close();
    }),
  );
  return statements;
}

async function transfer(connection: RespClient, roll: Roll, accounts: readonly string[]): Promise<void> {
  const from = roll(accounts.length);
  const to = accounts[(from + 1 + roll(accounts.length - 1)) % accounts.length];
  const keys = [accounts[from], to];
  const args = [...keys, 1 + roll(400)];
  const calls: Command[] = [
    ['EVAL', TRANSFER, 2, ...keys, ...args],
    ['EVAL', `${TRANSFER} -- reaches`, 0, ...args],
    ['EVAL', `${TRANSFER} -- ${scripts++}`, 1, keys[roll(2)], ...args],
  ];
  const reply = await connection.call(...calls[roll(calls.length)]);
  if (reply instanceof ReplyError && !reply.message.startsWith('POOR')) throw reply;
}

async function statement(connection: RespClient, roll: Roll, accounts: readonly string[]): Promise<Statement> {
  const calls: Command[] = [
    ['EVAL', TOTAL, accounts.length, ...accounts, ...accounts],
    ['EVAL', `${TOTAL} -- reaches`, 0, ...accounts],
    ['EVAL_RO', `${TOTAL} -- ${scripts++}`, 0, ...accounts],
  ];
  const way = roll(calls.length + 1);
  if (way < calls.length) {
    const [sum, min] = (await connection.must(...calls[way])) as number[];
    return { sum, min };
  }
  const has = ((await connection.must('MGET', ...accounts)) as Reply[]).map(Number);
  return { sum: has.reduce((a, b) => a + b, 0), min: Math.min(...has) };
}
